package main

import (
	"testing"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

func TestAMoveReportsAServerThatFailsOnItsNewNodeR7(t *testing.T) {
	move := api.MoveRequest{Service: "db", Node: "n2"}
	s := api.Status{Details: []api.Warning{
		warning.FallbackOnly.Of("db", "another node").On("n1"),
		warning.FallbackOnly.Of("web", "another service").On("n2"),
		warning.ServerBusy.Of("db", "another warning").On("n2"),
	}}
	if err := serverFault(s, move); err != nil {
		t.Errorf("with a working server: %v", err)
	}
	s.Details = append(s.Details, warning.FallbackOnly.Of("db", "status 500").On("n2"))
	if err := serverFault(s, move); err == nil || err.Error() != "n2: status 500" {
		t.Errorf("with a failing one: %v", err)
	}
}
