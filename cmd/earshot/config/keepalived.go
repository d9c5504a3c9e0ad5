package config

import (
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
)

// keepalivedWords are the keywords that docs/from-keepalived.md translates, and that are no keys here.
const keepalivedWords = `vrrp_instance virtual_ipaddress state priority nopreempt preempt_delay advert_int unicast_src_ip
	unicast_peer authentication virtual_router_id vrrp_script track_script track_process track_file track_interface
	notify_master notify_backup notify_fault notify vrrp_sync_group use_vmac virtual_server real_server lb_algo
	persistence_timeout smtp_alert virtual_routes sorry_server`

// keepalivedHint is the hint for an unknown key that keepalived has, or "".
func keepalivedHint(key string) string {
	if !slices.Contains(strings.Fields(keepalivedWords), typed.Word(key)) {
		return ""
	}
	return typed.Word(key) + " is a keyword of keepalived: docs/from-keepalived.md has what takes its place"
}
