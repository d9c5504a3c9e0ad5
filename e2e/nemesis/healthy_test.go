package main

import (
	"errors"
	"testing"
	"time"

	"earshot/e2e/load"
)

func TestHealthyIsJudgedByTheClients(t *testing.T) {
	start := time.Unix(1000, 0)
	var records load.Records
	for at := time.Duration(0); at < 6*time.Second; at += 15 * time.Millisecond {
		records = append(records, load.Record{Start: start.Add(at), Failure: load.Refused})
	}
	for after, wrong := range map[time.Duration]bool{4 * time.Second: false, 5500 * time.Millisecond: true, 6300 * time.Millisecond: false} {
		if err := judgeClaims([]healthClaim{{"n1", start.Add(after)}}, records); errors.Is(err, errViolation) != wrong {
			t.Errorf("healthy %v after clients began to fail for 6 s: %v", after, err)
		}
	}
}
