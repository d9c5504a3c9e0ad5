package importer

// A proxy is replaced only if each of its words is translated or is on these lists.

const (
	haproxyProcess = "not needed: it configures the HAProxy process"
	noProxy        = "not needed: clients talk to the servers directly, so the servers' own limits, timeouts and logs count"
)

var (
	bindWords   = vocabulary{}.harmless(noProxy, "maxconn|backlog|id #; name _; transparent|v4v6|defer-accept|tfo")
	serverWords = vocabulary{}.harmless(noProxy, "minconn|maxqueue|id|slowstart|fastinter|downinter #").
			harmless("not imported: HAProxy queued clients beyond maxconn, and no node does. Set the server's own limit", "maxconn #")
)

// haproxyWords are the harmless lines of global, and of proxies in TCP mode.
func haproxyWords() vocabulary {
	const (
		facility = "kern|user|mail|daemon|auth|syslog|local0|local1|local2|local3|local4|local5|local6|local7"
		level    = " emerg|alert|crit|err|warning|notice|info|debug?"
		tls      = " no-sslv3|no-tlsv10|no-tlsv11|no-tls-tickets|prefer-client-ciphers|ssl-min-ver|TLSv1.0|TLSv1.1|TLSv1.2|TLSv1.3?"
		options  = "tcplog|dontlognull|dontlog-normal|log-health-checks|log-separate-errors|logasap|redispatch|tcpka|clitcpka|srvtcpka|" +
			"contstats|socket-stats|splice-auto|tcp-smart-accept|tcp-smart-connect|abortonclose"
		httpOptions = "httplog|http-server-close|http-keep-alive|httpclose|forceclose|http-pretend-keepalive|forwardfor"
	)
	return vocabulary{}.
		harmless(haproxyProcess, "daemon|master-worker|quiet|debug|nosplice; user|group|chroot|pidfile|node|ca-base|crt-base|log-tag _;"+
			"uid|gid|nbproc|nbthread|ulimit-n|spread-checks|hard-stop-after|maxpipes #; setenv _ _;"+
			"ssl-default-bind-ciphers|ssl-default-bind-ciphersuites|ssl-default-server-ciphers|ssl-default-server-ciphersuites|ssl-dh-param-file _;"+
			"ssl-default-bind-options|ssl-default-server-options"+tls+tls+tls+tls+tls+"; stats timeout #;"+
			"stats socket _; stats socket _ mode # level admin|operator|user; stats socket _ mode # level admin|operator|user expose-fd listeners;"+
			"stats socket _ level admin|operator|user; stats socket _ mode #").
		harmless(noProxy, "log global; log _ "+facility+level+level+"; log _ format raw|short|rfc3164|rfc5424 "+facility+level+"; log-format _;"+
			"maxconn|fullconn|backlog|retries|contimeout|clitimeout|srvtimeout|id #; redispatch; hash-type consistent|map-based;"+
			"timeout connect|client|server|queue|tunnel|client-fin|server-fin #; option "+options+"; no option "+options).
		harmless("not needed: HAProxy ignores it in TCP mode", "timeout http-request|http-keep-alive #; errorfile # _;"+
			"option "+httpOptions+"; option forwardfor except _; no option "+httpOptions)
}
