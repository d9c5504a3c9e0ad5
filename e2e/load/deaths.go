package load

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/e2e/lab"
)

// deaths are the times at which nodes were declared dead or had their buckets claimed, by name. Either comes only
// after the node's lease has ended, unless it serves by promises.
type deaths map[string][]time.Time

// The first line is that of a leader, which writes it before it commits the death. A claimant writes its own when it
// has begun, so that counts from claimLogged earlier.
var (
	deathLine = regexp.MustCompile(`(?m)^time=(\S+) .*msg="(?:[^"]*giving its buckets away|node has stopped|node is forgotten)".* node=(\S+)`)
	claimLine = regexp.MustCompile(`(?m)^time=(\S+) .*msg="peer unreachable: taking over all buckets".* silent=("[^"]*"|\S+)`)
	lapseLine = regexp.MustCompile(`(?m)^time=(\S+) .*msg="lease lost.* served_by=promises`)
	stepLine  = regexp.MustCompile(`(?m)^time=(\S+) .*msg="committed a step of the claim`)
	failLine  = regexp.MustCompile(`(?m)^time=(\S+) .* event=fail node=(\S+)`)
)

const claimLogged = 250 * time.Millisecond

// promisesLast is how long a node may serve by promises after its death is declared.
const promisesLast = time.Second

func deathsIn(l *lab.Lab) (declared, claimed deaths) {
	declared, claimed = deaths{}, deaths{}
	logs := map[string]string{}
	for _, n := range l.Nodes {
		log := n.DebugLog()
		logs[n.Name] = log
		declared.read(deathLine, log)
		declared.addEntered(log)
		claimed.read(claimLine, log)
	}
	for node, log := range logs {
		declared.addLapses(node, log)
	}
	return declared, claimed
}

// addLapses adds the ends of a node's promised leases. The commit of its death has waited for them (rule Q2).
func (d deaths) addLapses(node, log string) {
	var lapses []time.Time
	for _, at := range timesOf(lapseLine, log) {
		if d.between(node, at.Add(-promisesLast), at) {
			lapses = append(lapses, at)
		}
	}
	d[node] = append(d[node], lapses...)
}

// addEntered adds the deaths that a leader has committed as steps of a claim. The claimant logs nothing if that comes
// before it serves. Other nodes may log the event long after the death, so only the one beside the step counts.
func (d deaths) addEntered(log string) {
	failed := deaths{}
	failed.read(failLine, log)
	for _, at := range timesOf(stepLine, log) {
		for node := range failed {
			if failed.between(node, at.Add(-claimLogged), at.Add(claimLogged)) {
				d[node] = append(d[node], at)
			}
		}
	}
}

// timesOf returns when a log has such a line.
func timesOf(line *regexp.Regexp, log string) (times []time.Time) {
	for _, m := range line.FindAllStringSubmatch(log, -1) {
		at, err := time.Parse(time.RFC3339, m[1])
		if err == nil {
			times = append(times, at)
		}
	}
	return times
}

func (d deaths) read(line *regexp.Regexp, log string) {
	for _, m := range line.FindAllStringSubmatch(log, -1) {
		if at, err := time.Parse(time.RFC3339, m[1]); err == nil {
			for node := range strings.SplitSeq(strings.Trim(m[2], `"`), ", ") {
				d[node] = append(d[node], at)
			}
		}
	}
}

func (d deaths) between(node string, from, to time.Time) bool {
	return slices.ContainsFunc(d[node], func(at time.Time) bool { return at.After(from) && at.Before(to) })
}

// afterDeaths reports whether each node that answered a SYN did so once, and after the death of the one before (rule K4).
func (l *answerLog) afterDeaths(x *exchange) bool {
	nodes := x.repliers()
	for i := 1; i < len(nodes); i++ {
		dead, from, to := nodes[i-1], x.firstReplies[nodes[i-1]], x.firstReplies[nodes[i]]
		if !l.declared.between(dead, from, to) && !l.claimed.between(dead, from, to.Add(claimLogged)) {
			return false
		}
	}
	return len(nodes) > 1 && len(x.sequences) <= len(nodes)
}
