package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// kernel is the kernel of a Debian release, with that release's programs.
type kernel struct{ name, suite, arch string }

// kernels has the slowest first, so that no CPU is idle for long at the end. docs/internals/contributing.md names them.
func kernels() []kernel {
	return []kernel{
		{"5.10", "bullseye", "amd64"},
		{"6.12", "trixie", "amd64"},
		{"6.1", "bookworm", "amd64"},
		{"6.12-arm64", "trixie", "arm64"},
		{shortOnly, "bookworm", "armhf"},
	}
}

// shortKernel is the kernel of a short run.
const shortKernel = "6.1"

// shortOnly is the kernel that gets only the main job: the tests of a short run.
const shortOnly = "6.1-armhf"

// test is a Go test of this module.
type test struct {
	pkg, name string
	// short: it is part of a short run.
	short bool
	// options is what it needs on the kernel's command line. That costs another boot.
	options string
	// except names the kernels on which it does not run.
	except []string
	// skips has, by kernel, words of the reason for which it may be skipped there.
	skips map[string]string
}

func (t test) String() string { return t.pkg + "." + t.name }

// tests are in the order in which they run. Emulation is slow, so only those are here whose result
// depends on the kernel or on nft.
func tests() []test {
	// What does not depend on the CPU runs on 6.12 for amd64 only.
	arm := []string{"6.12-arm64"}
	needs516 := map[string]string{"5.10": "needs Linux 5.16"}
	return []test{
		// Only the first test of a boot finds no module loaded.
		{pkg: "e2e", name: "TestFirstStartLoadsItsModules", short: true},
		{pkg: "e2e", name: "TestMovesGoThroughTheNativeQueue", short: true},
		{pkg: "e2e", name: "TestLeaseExpiresAndOthersTakeOver", short: true},
		{pkg: "e2e", name: "TestOneOfTwoNodesLosesPower"},
		{pkg: "e2e", name: "TestASmallConntrackTableGrows", except: arm},
		{pkg: "e2e", name: "TestAFailoverLosesNoNewConnection", except: arm},
		{pkg: "nft", name: "TestKeptPacketsMeetTheRulesAgainK4", short: true},
		{pkg: "nft", name: "TestATickleEndsALostConnection"},
		{pkg: "nft", name: "TestSparedAndFencedBucketsG1", except: arm},
		{pkg: "nft", name: "TestOpenConnectionsNeedNoLeaseG2", except: arm},
		{pkg: "nft", name: "TestAnEntryWithoutALeaseAnswersTheSecondQuestionG2", except: arm},
		{pkg: "nft", name: "TestARequestAtTheEndOfTheLeaseGetsItsReplyG2", except: arm},
		{pkg: "nft", name: "TestAnUnknownConnectionIsResetOnlyAfterALeaseG7", except: arm},
		{pkg: "nft", name: "TestAFlushOfConntrackStopsNoConnectionG8", except: arm},
		{pkg: "nft", name: "TestAnEndedConnectionResetsNoLaterOneG9", except: arm},
		{pkg: "nft", name: "TestAHalfClosedConnectionResetsNoLaterOneG9", except: arm},
		{pkg: "nft", name: "TestAKeepaliveToAClosedSocketIsResetG9", except: arm},
		{pkg: "nft", name: "TestTheEntryOfAClosedSocketIsRestoredAsEndedG8G9", except: arm},
		{pkg: "nft", name: "TestATicklePassesStrictFirewallsK5", except: arm},
		{pkg: "nft", name: "TestAServiceHasItsOwnUDPTimeout", except: arm},
		{pkg: "nft", name: "TestOnlyResetsLeaveAStandbyO2"},
		{pkg: "e2e", name: "TestOneNodeIsActiveO1O2", except: arm},
		{pkg: "e2e", name: "TestOneActiveNodeNeedsLittleO3", except: arm},
		{pkg: "e2e", name: "TestBondVLANAndBridge"},
		{pkg: "e2e", name: "TestAFirewallThatCannotBeListedIsReported", except: append([]string{"6.1", "6.12"}, arm...)},
		{pkg: "e2e", name: "TestCardBelowAnotherInterfaceIsNamed", except: arm},
		{pkg: "nft", name: "TestInterfaceBelowAnother", except: arm},
		{pkg: "nft", name: "TestWatchReportsThatAnInterfaceJoinsABridge", except: arm},
		{pkg: "nft", name: "TestStealthMACOnABond", except: arm},
		{pkg: "nft", name: "TestUnicastOnANewBond", except: arm},
		{pkg: "nft", name: "TestStealthFramesLeaveABridge", except: arm},
		{pkg: "nft", name: "TestRoutesInAVRF", except: arm},
		{pkg: "nft/iface", name: "TestAnAddressWaitsForTheNodesOwn", except: arm},
		{pkg: "nft/iface", name: "TestRoutesOutlastTheAddress", except: arm},
		{pkg: "nft/iface", name: "TestVirtualIPIsDeprecated", except: arm},
		{pkg: "nft/iface", name: "TestConversionLeavesNoGap", except: arm},
		{pkg: "nft/rules", name: "TestFeaturesDoNotDependOnTheRelease", except: arm},
		{pkg: "nft/rules", name: "TestTrialsFindWhatIsMissing", except: arm},
		{pkg: "nft", name: "TestAddressNeverStaysWithoutRules"},
		{pkg: "nft", name: "TestExpiredLeaseSilencesTheNodeP18"},
		{pkg: "nft", name: "TestRefusal"},
		{pkg: "nft", name: "TestResetFlowsReachesClientsThatWait"},
		{pkg: "nft", name: "TestBothEndsOfAForwardedConnectionAreResetK7", except: arm},
		{pkg: "nft", name: "TestAClientThatHasMissedDataIsResetK7", except: arm},
		{pkg: "nft", name: "TestClientsThatOfferMPTCPAreResetK9", except: append([]string{"5.10"}, arm...)}, // Debian's has no MPTCP
		{pkg: "nft/conntrack", name: "TestHalfClosedConnectionsStopNoReset", except: arm},
		{pkg: "nft", name: "TestEndedConnectionsAreForgottenSoon"},
		{pkg: "nft", name: "TestConnectionsInAFlowtableAreOpen"},
		{pkg: "nft", name: "TestNothingLeavesPastTheLease", skips: needs516},
		{pkg: "nft", name: "TestXDPProgramOutlivesItsAgent", except: []string{"5.10"}}, // XDP needs 5.11
		{pkg: "nft", name: "TestBootWithListedRules"},
		{pkg: "e2e", name: "TestUnicastServesWhereNoClusterMACWorks"},
		{pkg: "nft", name: "TestRelayGoesByTheMapU1"},
		{pkg: "nft", name: "TestRelayTrustsItsMapOnlyUnderAnOrdinaryLeaseU3", except: arm},
		{pkg: "nft", name: "TestNodeAsksFromItsOwnAddressU7", except: arm},
		{pkg: "e2e", name: "TestProgramsInALabCannotLoadTheBridgeFilter", except: arm}, // before the tests that do
		{pkg: "nft", name: "TestRelayOnABridge", except: arm},
		{pkg: "nft", name: "TestGuestsOnABridge", except: arm},
		{pkg: "nft", name: "TestSavedRelayRulesLoad"},
		{pkg: "nft/rules", name: "TestPortRanges"},
		{pkg: "nft/rules", name: "TestListingLoads", except: arm},
		{pkg: "nft/rules", name: "TestListingLoadsAfterAnyRenewal", skips: needs516},
		{pkg: "nft/rules", name: "TestListingLoadsDuringAMove"},
		{pkg: "e2e", name: "TestListingsOfRunningNodesLoad", except: arm},
		// It needs CAP_SYS_RESOURCE, which root has in a guest and often lacks in a container.
		{pkg: "internal/subprocess", name: "TestProgramHasNoneOfTheAgentsProtection", except: arm},
		// It unloads modules, which the connections of earlier tests would keep in use for minutes. So it
		// comes first in the second boot.
		{pkg: "e2e", name: "TestMissingModulesAreNamed", options: "ipv6.disable=1", except: arm},
		{pkg: "e2e", name: "TestKernelWithoutIPv6", options: "ipv6.disable=1", except: arm},
	}
}

// boot is one start of a kernel, with the tests that run in it.
type boot struct {
	kernel
	options string
	tests   []test
}

func (b boot) String() string { return strings.TrimSpace(b.name + " " + b.options) }

// plan returns the boots that the command line selects, the long ones first.
func plan(o options) ([]boot, error) {
	selected := kernels()
	if o.short && o.kernel == "" {
		o.kernel = shortKernel
	}
	if o.kernel != "" {
		selected = slices.DeleteFunc(selected, func(k kernel) bool { return k.name != o.kernel })
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("no kernel %q: there are %s", o.kernel, kernelNames())
	}
	var boots []boot
	for _, t := range tests() {
		if o.short && !t.short || o.run != nil && !o.run.MatchString(t.String()) {
			continue
		}
		for _, k := range selected {
			if slices.Contains(t.except, k.name) || k.name == shortOnly && !t.short {
				continue
			}
			i := slices.IndexFunc(boots, func(b boot) bool { return b.kernel == k && b.options == t.options })
			if i < 0 {
				i, boots = len(boots), append(boots, boot{kernel: k, options: t.options})
			}
			boots[i].tests = append(boots[i].tests, t)
		}
	}
	if len(boots) == 0 {
		return nil, errors.New("the flags select none of the tests in e2e/internal/kernels/plan.go")
	}
	return boots, nil
}

func kernelNames() string {
	var names []string
	for _, k := range kernels() {
		names = append(names, k.name)
	}
	return strings.Join(names, ", ")
}
