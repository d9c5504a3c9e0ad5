package switchover

// The tests with a running node import package handoff, so they are outside of this package. They share these values.

const StartLimit = startLimit

type FixedVerdicts = fixedVerdicts

var ServerPasses, ServerDead, ServerSick = serverPasses, serverDead, serverSick
