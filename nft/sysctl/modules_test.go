package sysctl

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

func TestModuleHintNamesOnlyWhatIsNotLoaded(t *testing.T) {
	loaded := fstest.MapFS{"nft_queue/refcnt": {}}
	for modules, want := range map[string]string{
		"nft_queue":                           "use Linux 9",
		"nft_queue nft_limit":                 "load its module (modprobe nft_limit), or use Linux 9",
		"nfnetlink_queue nft_queue nft_limit": "load its modules (modprobe -a nfnetlink_queue nft_limit), or use Linux 9",
	} {
		assert.Equal(t, want, moduleHint(loaded, "Linux 9", strings.Fields(modules)), modules)
	}
}
