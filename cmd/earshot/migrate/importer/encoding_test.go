package importer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

const withScript = `vrrp_script alive {
  script "/opt/SCRIPT"
}
vrrp_instance web {
  interface eth1
  virtual_ipaddress {
    192.0.2.20/24
  }
  track_script {
    alive
  }
}
`

func TestACheckInAnotherEncodingIsLeftOutWithItsCause(t *testing.T) {
	config, _, err := Import([]File{{"k.conf", strings.Replace(withScript, "SCRIPT", "pr\xfcfe", 1)}}, "")
	require.NoError(t, err)
	assert.Contains(t, config, "TODO: left out")
	assert.Contains(t, config, "has a character that is not UTF-8")
	assert.NotContains(t, config, "exec:")
}

func TestAFileWithZeroBytesIsRefusedWithItsCause(t *testing.T) {
	withoutMark := strings.Join(strings.Split(withScript, ""), "\x00") + "\x00" // UTF-16
	for _, as := range []string{"", "keepalived"} {
		_, _, err := Import([]File{{"k.conf", withoutMark}}, as)
		assert.EqualError(t, err, "k.conf: has zero bytes, so it is not text in UTF-8")
		assert.Equal(t, "save the file as UTF-8", hint.Of(err))
	}
}
