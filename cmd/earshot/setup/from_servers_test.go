package setup

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A backup that lacks one of the others is refused.
func TestMonitoringAgentsAreNoServersOfASite(t *testing.T) {
	for server, ofMachine := range map[[2]string]bool{
		{"tcp/9100", "prometheus-node"}: true, {"tcp/9113", "nginx_exporter"}: true, {"tcp/10050", "zabbix_agentd"}: true,
		{"tcp/9000", "minio"}: false,
	} {
		assert.Equal(t, ofMachine, belongsToMachine(server[0], server[1]), "%v", server)
	}
}
