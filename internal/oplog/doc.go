// Package oplog keeps the agent's log readable for an operator.
//
// The default level has what somebody wants to read after an incident: one sentence for each fact, with the names of
// its node and service. The steps of the protocol are at the debug level, and so is a line that repeats an event,
// because package status logs each event. A failure that is retried goes through [Repeats].
package oplog
