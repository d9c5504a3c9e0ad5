package protocol

// PathAskAgain reports to a node that the sender gives up UDP flows (P31). The node replies when it has decided about
// all packets that it had queued, and has forgotten which flows are other nodes'.
const PathAskAgain = "/v1/ask-again"
