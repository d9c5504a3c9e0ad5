//go:build race

package raftstore

const raceDetector = true
