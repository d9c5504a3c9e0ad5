package main

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"earshot/cmd/earshot/config/typed"
)

// sinceFlag is a time in the past.
type sinceFlag struct {
	text string
	time time.Time
}

func (f *sinceFlag) String() string { return f.text }

func (f *sinceFlag) Type() string { return "time" }

func (f *sinceFlag) Set(text string) (err error) {
	f.text = text
	f.time, err = parseSince(text, time.Now())
	return err
}

// parseSince reads how long ago something was, or when. Without a zone, that is local time.
func parseSince(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(typed.Word(text)), " ")
	if at, is := pointInTime(text, now); is {
		if at.After(now) {
			return at, errors.New("that is in the future")
		}
		return at, nil
	}
	ago, err := typed.Duration(weeks.ReplaceAllStringFunc(strings.TrimSuffix(text, " ago"), inDays))
	if err != nil {
		return now, errors.New(`write a duration such as 30m, 12h or 1w, or a time such as 03:00, yesterday or "2026-11-21 03:00"`)
	}
	return now.Add(-ago.Abs()), nil // journalctl has -12h for the same
}

// weeks are a unit of no config key, so typed.Duration lacks them.
var weeks = regexp.MustCompile(`^-?\d+(\.\d+)? ?w(eeks?)?`)

func inDays(text string) string {
	n, _ := strconv.ParseFloat(strings.TrimRight(text, " weks"), 64)
	return strconv.FormatFloat(7*n, 'f', -1, 64) + "d"
}

// pointInTime reads a day, a time of day, or both. Without a day or a year, it is the latest such time.
func pointInTime(text string, now time.Time) (time.Time, bool) {
	if text == "now" {
		return now, true
	}
	text = strings.ToUpper(strings.NewReplacer(
		"today", now.Format(time.DateOnly), "yesterday", now.AddDate(0, 0, -1).Format(time.DateOnly),
	).Replace(text))
	parse := func(layout, text string) (time.Time, bool) {
		at, err := time.ParseInLocation(layout, text, now.Location())
		return at, err == nil
	}
	for _, clock := range []string{"", " 15:04", " 15:04:05", "T15:04", "T15:04:05"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if at, is := parse("2006-1-2"+clock+zone, strings.Replace(text, " UTC", "Z", 1)); is {
				return at, true
			}
		}
		for _, back := range []int{0, -1} {
			if at, is := parse(time.DateOnly+clock, now.AddDate(0, 0, back).Format(time.DateOnly)+" "+text); is && !at.After(now) {
				return at, true
			}
			// The journal and the status page write "Nov 21 03:00:00".
			if at, is := parse("2006 Jan 2"+clock, strconv.Itoa(now.Year()+back)+" "+text); is && !at.After(now) {
				return at, true
			}
		}
	}
	return now, false
}
