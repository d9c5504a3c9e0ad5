package main

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Lines by which a guest divides its console. Each step prints the last three.
const (
	markBooted = "@@ booted "
	markOutput = "@@ output"
	markKernel = "@@ kernel log"
	markStatus = "@@ status "
)

// kernelLog is the name of the result for what the kernel logs before the first test and after the
// last one.
const kernelLog = "kernel log"

// complaint matches the lines with which a kernel reports a bug of its own. Notes about the CPU, such
// as "RETBleed: WARNING: ...", have another word first.
var complaint = regexp.MustCompile(`(?m)^\[[ \d.]+\] (WARNING:|(watchdog: )?BUG:|kernel BUG|Oops|Internal error:|general protection|Call [Tt]race:|Kernel panic|unregister_netdevice: waiting).*`)

// step is what a guest printed about one command.
type step struct {
	output, kernel, status string
}

// console reads a guest's serial port, and reports each test when it ends. The steps are the boot,
// the tests, and a last look at the kernel log.
type console struct {
	boot
	report   *report
	progress func()    // called after each step
	last     time.Time // of the previous step

	partial []byte // a line without its end
	text    strings.Builder
	current step
	done    int    // steps
	release string // of the kernel and nft
	bootLog string
}

func (c *console) Write(p []byte) (int, error) {
	c.partial = append(c.partial, p...)
	for {
		line, rest, whole := bytes.Cut(c.partial, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		c.partial = rest
		c.line(strings.TrimRight(string(line), "\r"))
	}
}

func (c *console) line(line string) {
	switch {
	case strings.Contains(line, markBooted): // the firmware may leave a line unfinished
		_, c.release, _ = strings.Cut(line, markBooted)
	case line == markOutput:
		c.text.Reset() // urgent messages of the kernel, which its log has, too
	case line == markKernel:
		c.current.output = c.text.String()
		c.text.Reset()
	case strings.HasPrefix(line, markStatus):
		c.current.kernel, c.current.status = c.text.String(), strings.TrimPrefix(line, markStatus)
		c.text.Reset()
		c.endStep()
	default:
		c.text.WriteString(line + "\n")
	}
}

func (c *console) endStep() {
	took := time.Since(c.last)
	switch {
	case c.done == 0:
		c.bootLog = c.current.kernel
		c.report.booted(c.boot, c.release, took)
	case c.done <= len(c.tests):
		c.report.add(c.boot, judge(c.tests[c.done-1], c.kernel, c.current), took)
	default:
		c.report.add(c.boot, judgeLog(c.bootLog+c.current.kernel), took)
	}
	c.done, c.current, c.last = c.done+1, step{}, time.Now()
	c.progress()
}

// finish fails all that the guest has not reported.
func (c *console) finish(cpu time.Duration, err error) {
	c.report.spent(c.boot, cpu)
	if c.done > len(c.tests)+1 {
		return
	}
	why := "the guest ended early"
	if err != nil {
		why += ": " + err.Error()
	}
	c.report.abandon(c.boot, c.tests[max(c.done-1, 0):], why+"\n"+c.current.output+c.text.String()+string(c.partial))
}

type verdict string

const (
	passed  verdict = "ok"
	failed  verdict = "FAIL"
	skipped verdict = "skip"
)

// result is the verdict on one test in one guest.
type result struct {
	name    string
	verdict verdict
	reason  string // one line; empty if it passed
	output  string
}

// judge decides how a test went. A test that was selected and did not run has failed, unless the plan
// expects that very reason on this kernel.
func judge(t test, k kernel, s step) result {
	r := result{name: t.String(), verdict: failed, output: s.output}
	skip := regexp.MustCompile(`(?m)^\s*--- SKIP: (\S+)`).FindStringSubmatch(s.output)
	expected := t.skips[k.name]
	switch warning := complaint.FindString(s.kernel); {
	case warning != "":
		r.reason, r.output = "the kernel logged "+warning, s.output+s.kernel
	case s.status != "0":
		r.reason = "exit status " + s.status
	case skip != nil && expected != "" && strings.Contains(s.output, expected):
		r.verdict, r.reason = skipped, expected
	case skip != nil:
		r.reason = skip[1] + " was skipped, which is not expected on this kernel"
	case !strings.Contains(s.output, "--- PASS: "+t.name+" ("):
		r.reason = "no such test ran: correct its name in plan.go"
	default:
		r.verdict = passed
	}
	return r
}

func judgeLog(log string) result {
	if warning := complaint.FindString(log); warning != "" {
		return result{name: kernelLog, verdict: failed, reason: fmt.Sprint("the kernel logged ", warning), output: log}
	}
	return result{name: kernelLog, verdict: passed}
}
