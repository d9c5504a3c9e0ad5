package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// keepalived reads the config as one host sees it.
type keepalived struct {
	*draft
	scripts, processes, groups named
	syncGroups                 named // by the names of their instances
	iface, routerID            string
}

// readKeepalived reads keepalived.conf, once for each host that its conditions name. The results
// merge like the files of several nodes.
func readKeepalived(d *draft, files []File) error {
	for _, host := range configIDs(files) {
		if _, err := d.readKeepalivedOf(files, host); err != nil {
			return err
		}
	}
	return nil
}

// readKeepalivedOf reads the config of one host, and returns its statements.
func (d *draft) readKeepalivedOf(files []File, host string) ([]*line, error) {
	lines, err := d.expandKeepalived(files, host)
	if err != nil {
		return nil, err
	}
	lines = d.withoutEnvironment(lines)
	k := keepalived{draft: d, scripts: named{}, processes: named{}, groups: named{}, syncGroups: named{}}
	for _, l := range lines {
		k.define(l)
	}
	for _, l := range lines {
		switch l.key() {
		case "virtual_server":
			k.virtualServer(l)
		case "vrrp_instance":
			k.instance(l)
		}
	}
	d.sweep(lines, keepalivedWords())
	return lines, nil
}

// withoutEnvironment refuses each statement that takes a value from keepalived's environment, which is unknown here. A key
// of VRRP is not needed, whatever its value.
func (d *draft) withoutEnvironment(lines []*line) []*line {
	return slices.DeleteFunc(lines, func(l *line) bool {
		l.body = d.withoutEnvironment(l.body)
		i := slices.IndexFunc(l.words, func(w string) bool { return strings.Contains(w, "${_ENV") })
		if i < 0 {
			return false
		}
		if l.key() != "key" && l.key() != "auth_pass" {
			d.refuse(l, "%s takes a value from keepalived's environment, so it is a variable: write its value", clean(l.key()))
		}
		return true
	})
}

// define records what other blocks refer to.
func (k *keepalived) define(l *line) {
	switch l.key() {
	case "vrrp_script":
		k.scripts.define(l, l.word(1))
	case "vrrp_track_process":
		k.processes.define(l, l.word(1))
	case "virtual_server_group":
		k.groups.define(l, l.word(1))
	case "global_defs":
		l.use(0)
		for _, id := range l.all("router_id") {
			k.routerID = clean(id.word(1))
		}
		k.iface = cmp.Or(l.get(isText, "default_interface"), k.iface)
	case "static_routes":
		k.sources(l)
	case "vrrp_sync_group":
		k.note(l.useWords(0, 2), l.String(), "services without follows fail over on their own: a client may reach different nodes at different addresses")
		members := l.body // old versions had no inner block
		if groups := l.all("group"); len(groups) > 0 {
			members = groups[0].useWords(0, 1).body
		}
		for _, m := range members {
			for _, name := range m.words {
				k.syncGroups.define(l, name)
			}
		}
	}
}

// sources records the addresses that routes use as their source or next hop.
func (k *keepalived) sources(routes *line) {
	for _, r := range routes.body {
		for _, word := range []string{"src", "via", "gw"} {
			k.routes(r, after(r, word))
		}
	}
}

// instance reads a vrrp_instance.
func (k *keepalived) instance(l *line) {
	l.useWords(0, 2)
	iface := l.get(isText, "interface")
	blocks := []*line{l}
	if group := k.syncGroups.find(l, l.word(1)); group != nil && k.spend(group.size()) {
		blocks = append(blocks, group)
		useMember(group, l.word(1))
	}
	tracked := k.tracked(blocks)
	nodes := vrrpNodes(l)
	for _, n := range nodes {
		if ip, err := netip.ParseAddr(n.key()); err == nil && !ip.IsUnspecified() {
			k.machines[ip] = true
		}
	}
	routing := l.all("virtual_routes", "virtual_rules")
	for _, r := range routing {
		k.sources(r)
	}
	lists := l.all("virtual_ipaddress", "virtual_ipaddress_excluded")
	hasAddress := slices.ContainsFunc(lists, func(list *line) bool { return len(list.body) > 0 })
	if !hasAddress && len(routing) == 0 && len(tracked.scripts) > 0 {
		k.floatingIP(l, tracked, nodes)
	}
	for _, block := range lists {
		block.use(0)
		for _, a := range block.body {
			ip, length, ok := k.address(a, a.use(0))
			if !ok || !k.spend(tracked.size) {
				continue
			}
			v := &vip{at: a, name: l.word(1), address: ip, length: length, iface: cmp.Or(iface, k.iface), nodes: nodes, context: tracked.context, scripts: tracked.scripts}
			v.group = blocks[len(blocks)-1].key() + " " + blocks[len(blocks)-1].word(1)
			if i := slices.Index(a.words, "dev"); i > 0 && a.word(i+1) != "" {
				v.iface = a.useWords(i, 2).word(i + 1)
			}
			a.useOptions(1, addressWords)
			v.checks = k.checksFor(tracked, v.iface)
			v.routes = len(routing) > 0
			k.vips = append(k.vips, v)
		}
	}
}

// floatingIP records an instance that only runs scripts. Its interface is often a private one, so it is not taken.
func (k *keepalived) floatingIP(l *line, tracked tracking, nodes []*line) {
	if !k.spend(8 * tracked.size) {
		return
	}
	k.floating = append(k.floating, &vip{
		at: l, name: l.word(1), address: netip.IPv4Unspecified(), nodes: nodes, alone: true,
		context: tracked.context, scripts: tracked.scripts, checks: k.checksFor(tracked, ""),
		doubt: "A script seems to move a provider's address: see the recipe for a floating IP in docs/active-one.md. " + writeAddress,
	})
}

// useMember marks the name of an instance in its sync group.
func useMember(group *line, name string) {
	for _, b := range group.body {
		for _, m := range append([]*line{b}, b.body...) {
			if i := slices.Index(m.words, name); i >= 0 && (m == b || b.key() == "group") {
				m.use(i)
			}
		}
	}
}

// vrrpNodes returns the machines that an instance names, each as the first word of a statement.
func vrrpNodes(l *line) []*line {
	var nodes []*line
	for _, own := range l.all("unicast_src_ip", "mcast_src_ip") {
		if own.word(1) != "" {
			nodes = append(nodes, &line{file: own.file, no: own.no, words: own.useWords(0, 2).from(1)})
		}
	}
	for _, peers := range l.all("unicast_peer") {
		for _, p := range peers.useWords(0, 1).body {
			if isAddress(p.key()) {
				nodes = append(nodes, p.useWords(0, 1))
			}
		}
	}
	return nodes
}

// addressWords are the options of a virtual IP.
var addressWords = vocabulary{}.harmless("not needed: the agent adds the address itself",
	"brd|broadcast|label _; scope global|site|link|host; preferred_lft #|forever; home|-nodad|nodad|mngtmpaddr|noprefixroute|no_track|use_vmac")

const (
	ownMAC           = "not imported: Earshot has a cluster MAC of its own, so update static ARP entries and filters"
	noMail           = "not imported: Earshot sends no mail, but a hook can (docs/config.md)"
	asRoot           = "not imported: checks run as root, within the limits of Earshot's systemd unit"
	unusedDefinition = "not imported: nothing tracks or uses it"
)

// keepalivedWords are the statements of keepalived.conf(5) that are not translated.
func keepalivedWords() vocabulary {
	const yes = " on|off|true|false|yes|no?"
	return vocabulary{}.
		harmless("not needed: there is no VRRP election", strings.Join([]string{
			"state MASTER|BACKUP|EQUAL|master|backup", "authentication", "auth_type PASS|AH", "auth_pass _", "unicast_ttl|version|vrrp_version|debug #",
			"priority|virtual_router_id|advert_int|preempt_delay|down_timer_adverts|vrrp_down_timer_adverts|vrrp_startup_delay|kernel_rx_buf_size #",
			"nopreempt|preempt|accept|native_ipv6|dont_track_primary|track_src_ip|check_unicast_src|vrrp_check_unicast_src|unicast_fault_no_peer",
			"vrrp_strict|vrrp_skip_check_adv_addr|global_tracking|sync_group_tracking_weight|promote_secondaries|vmac_xmit_base|linkbeat_use_polling",
			"strict_mode|skip_check_adv_addr|lower_prio_no_advert|higher_prio_send_advert|vrrp_lower_prio_no_advert|vrrp_higher_prio_send_advert" + yes,
			"vrrp_mcast_group4|vrrp_mcast_group6|mcast_dst_ip _", "old_unicast_checksum never?",
			"vrrp_delay_after_boot|vrrp_rx_bufs_multiplier #", "timer_expired_backup|thread_timer_expired #?", "vrrp_rx_bufs_policy _ _?",
			"v3_checksum_as_v2|owner_ignore_adverts|vrrp_owner_ignore_adverts|log_unknown_vrids|disable_local_igmp" + yes,
			"auth_hmac", "key # _", "active_key|time_window #", "anti_replay time|monotonic", "mode enforce|permissive|receive-only",
		}, ";")).
		harmless("not needed: the agent sends gratuitous ARP itself",
			"garp_master_delay|garp_master_repeat|garp_master_refresh|garp_master_refresh_repeat|garp_lower_prio_delay|garp_lower_prio_repeat #;"+
				"vrrp_garp_master_delay|vrrp_garp_master_repeat|vrrp_garp_master_refresh|vrrp_garp_master_refresh_repeat #;"+
				"vrrp_garp_lower_prio_delay|vrrp_garp_lower_prio_repeat|vrrp_garp_interval|vrrp_gna_interval #; vrrp_min_garp"+yes+";"+
				"garp_extra_if|vrrp_garp_extra_if all? #? all?; vmac_garp_intvl|vrrp_vmac_garp_intvl # all?").
		harmless("not needed: it configures the firewall rules of keepalived",
			"nftables|nftables_ipvs _?; nftables_priority|nftables_ipvs_priority|nftables_ipvs_start_fwmark #; nftables_counters|nftables_ifindex;"+
				"vrrp_iptables _? _?; vrrp_ipsets _? _? _? _? _? _?").
		harmless("not needed: it configures the keepalived process", "router_id|lvs_id|snmp_name|instance _; max_auto_priority #?;"+
			"vrrp_priority|checker_priority|vrrp_rt_priority|checker_rt_priority #; log_all_failures|checker_log_all_failures"+yes+";"+
			"enable_script_security|vrrp_no_swap|checker_no_swap|process_names|use_pid_dir|lvs_flush|dynamic_interfaces|set_supplementary_groups;"+
			"use_symlink_paths|strict_script_exec|data_use_instance"+yes+"; lvs_flush_on_stop|lvs_flush_onstop VS?;"+
			"process_name|vrrp_process_name|checker_process_name|lvs_process_name|umask|tmp_config_directory|config_save_dir|vmac_prefix|vmac_addr_prefix _;"+
			"state_dump_file|stats_dump_file|json_dump_file|reload_file|reload_check_config|include_check _?; child_wait_time|json_version|min_auto_priority_delay #;"+
			"vrrp_rlimit_rttime|vrrp_rlimit_rtime|checker_rlimit_rttime|checker_rlimit_rtime|random_seed #;"+
			"vrrp_netlink_cmd_rcv_bufs|vrrp_netlink_monitor_rcv_bufs|lvs_netlink_cmd_rcv_bufs|lvs_netlink_monitor_rcv_bufs|process_monitor_rcv_bufs #;"+
			"vrrp_netlink_cmd_rcv_bufs_force|vrrp_netlink_monitor_rcv_bufs_force|lvs_netlink_cmd_rcv_bufs_force|lvs_netlink_monitor_rcv_bufs_force"+yes).
		harmless("not needed: a node gets clients only after its check has passed", "alpha|fast_recovery"+yes+"; omega|init_fail|ha_suspend; warmup #").
		harmless(noDirector, "sh-fallback|mh-fallback|sorry_server_inhibit; ip_family inet|inet6; nat_mask|net_mask _; quorum 1; hysteresis 0").
		explained("not imported: Earshot replicates no connection state, so the connections of a dead node break", "lvs_sync_daemon lvs_sync_daemon_interface").
		explained(ownMAC, "use_vmac use_vmac_addr use_ipvlan").
		explained(noMail, "notification_email notification_email_from smtp_server "+
			"smtp_connect_timeout smtp_helo_name smtp_alert smtp_alert_vrrp smtp_alert_checker no_email_faults no_checker_emails").
		explained("TODO: not imported: every node is active, so what these scripts start must run on all nodes. If it cannot, or if they move a provider's address, "+
			"take active: one, role_by: hook and quorum_loss: survive, and write the hook on_role", "notify notify_master quorum_up").
		explained("not imported: for alerts, see the hooks on_gain, on_lose, on_sick and on_well (docs/config.md)",
			"notify_backup notify_fault notify_stop notify_deleted notify_up notify_down quorum_down").
		explained("TODO: not imported: Earshot sets no routes or rules. Move those that replies need into the machines' network configuration", "virtual_routes virtual_rules").
		explained("TODO: not imported: keepalived set these up. Move them into the machines' network configuration before you stop it", "static_ipaddress static_routes static_rules").
		explained(asRoot, "user script_user").
		explained(unusedDefinition, "vrrp_script vrrp_track_process virtual_server_group").
		explained("TODO: not imported: write a file check for it (docs/config.md)", "track_file vrrp_track_file FILE_CHECK").
		explained("not imported: a failed check is repeated after interval, so failover may take longer", "delay_before_retry").
		explained("not imported: the check does not compare the page. Write expect for that", "digest").
		explained("not imported: any node that passes its check serves, however few are left", "quorum hysteresis").
		explained("not imported: Earshot does not limit connections", "uthreshold lthreshold").
		explained("not imported: all datagrams of a flow go to one node", "ops")
}
