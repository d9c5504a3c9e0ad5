# Alerts for Prometheus. Each cluster is a job whose name begins with "earshot".
# "page" means that clients get no answer, or soon will not. "warn" can wait until the morning.
groups:
  - name: earshot
    interval: 15s
    rules:
      - alert: EarshotOutage
        # Each node knows only of its own clients, so `some` may be all. The state of a node that is cut off is stale.
        expr: >-
          max by (job, service) (earshot_clients_served{verdict=~"none|some"}
            unless on (job, instance) (earshot_quorum == 0 unless earshot_answering == 1 unless earshot_survivor == 1)) == 1
        for: 15s
        labels: {severity: page}
        annotations:
          summary: Clients of {{ $labels.service }} are not served.
          next_step: "`earshot status` says which, and why."
      - alert: EarshotCritical
        # Not for a node that is cut off while others serve. The code that is left out has EarshotNoFailover.
        expr: >-
          max by (job, code) (earshot_warnings_by_code{severity="critical", code!="control_path_blocked"}
            unless on (job, instance) ((earshot_quorum == 0 unless earshot_answering == 1 unless earshot_survivor == 1) and on (job) earshot_answering == 1)) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} has the critical warning {{ $labels.code }}."
          next_step: "`earshot status` has its text, and `earshot help {{ $labels.code }}` the remedy."
      - alert: EarshotClusterDown
        # The series of dead agents vanish, so no other rule sees this.
        expr: max by (job) (up{job=~"earshot.*"}) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Prometheus reaches no agent of {{ $labels.job }}.
          next_step: "Start the nodes. If they run, see `journalctl -u earshot` and `http` in their configs."
      - alert: EarshotNoQuorum
        expr: max by (job) (earshot_quorum) == 0 unless max by (job) (earshot_answering) == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No node of {{ $labels.job }} reaches a majority of the voters, so none answers.
          next_step: "`earshot status` says whether nodes are down or TCP between them is blocked, and what to do."
      - alert: EarshotUnanswered
        # The state of a node that is cut off is stale.
        expr: >-
          max by (job, service) (earshot_buckets_unanswered and on (job, instance) (earshot_quorum == 1 or earshot_answering == 1 or earshot_survivor == 1)) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: Nobody answers {{ $value }} buckets of {{ $labels.service }}.
          next_step: "`earshot status` says which nodes failed, and why the others get no buckets."
      - alert: EarshotAnsweredTwice
        # A node without a lease answers nothing, whatever it believes to own.
        expr: >-
          sum by (job, service) (earshot_buckets{state=~"own|inherit"} * on (job, instance) group_left () earshot_answering)
          > max by (job, service) (earshot_service_buckets)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Nodes of {{ $labels.job }} own more buckets of {{ $labels.service }} than there are, so there are two clusters.
          next_step: "`earshot status` on each node lists its cluster. Stop the agents of the wrong one, and empty their data_dir."
      - alert: EarshotNobodyServes
        # A healthy server is of no use on a node that has no lease or is out.
        expr: >-
          max by (job, service) (earshot_serving unless on (job, instance) (earshot_answering == 0 or earshot_out == 1)) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No node can serve {{ $labels.service }}.
          next_step: "`earshot status` has each node's reason."
      - alert: EarshotSilent
        # Not for a node that is cut off or waits to join while others serve.
        expr: >-
          earshot_answering == 0 and on (job, instance) earshot_node_info{role="node"}
          unless on (job, instance) (earshot_quorum == 0 and on (job) earshot_answering == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The agent on {{ $labels.instance }} runs, but has no lease, so the node answers nobody.
          next_step: "`earshot status` on it says why. Often it does not reach the other nodes."
      - alert: EarshotAddressConflict
        expr: earshot_address_conflicts > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: A machine outside the cluster has the address of {{ $labels.service }}.
          next_step: "`earshot status` names its MAC address."
      - alert: EarshotWarning
        # The codes that are left out have rules of their own.
        expr: >-
          max by (job, code) (earshot_warnings_by_code{severity="warning",
            code!~"survivor|node_failed|node_out|no_spare_voter|cannot_serve|disk_(slow|hung|full)|config_invalid|restart_needed|service_differs|.*frames_lost|relay_lost|route_lost|gateway_silent"}) > 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: "{{ $labels.job }} has the warning {{ $labels.code }}."
          next_step: "`earshot status` has its text, and `earshot help {{ $labels.code }}` the remedy."
      - alert: EarshotNoFailover
        # EarshotOutage pages as soon as this costs clients.
        expr: max by (job) (earshot_warnings_by_code{code="control_path_blocked"}) > 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: Nodes of {{ $labels.job }} cannot follow a leader, so nothing can fail over or change.
          next_step: "`earshot status` names the blocked paths. Do not restart all agents at once."
      - alert: EarshotDown
        expr: up{job=~"earshot.*"} == 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: The agent on {{ $labels.instance }} does not answer Prometheus.
          next_step: "`journalctl -u earshot` on it."
      - alert: EarshotSurvivor
        expr: earshot_survivor == 1
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: "{{ $labels.instance }} has no quorum, and has taken all buckets. Nothing can be changed until the missing nodes are back."
          next_step: Start them, or repair the network. Only if they are gone for good, see `earshot recover`.
      - alert: EarshotNodeFailed
        expr: max by (job) (sum by (job, instance) (earshot_members{state=~"failed|stopped"})) > 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} have failed or are stopped."
          next_step: Start them, or `earshot forget` those that never come back.
      - alert: EarshotNodeOut
        expr: max by (job) (sum by (job, instance) (earshot_members{state=~"out|draining"})) > 0
        for: 2h
        labels: {severity: warn}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} have been out for hours, and would not take over."
          next_step: "`earshot in NODE` brings one back."
      - alert: EarshotNoSpareVoter
        # One voter is no cluster yet.
        expr: >-
          max by (job) (earshot_voters) > 1 and
          max by (job) (earshot_voters) - max by (job) (earshot_voters_failed) - floor(max by (job) (earshot_voters) / 2) - 1 <= 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: The quorum of {{ $labels.job }} has no voter to spare.
          next_step: Start the failed voters. Two voters need a third node or a witness.
      - alert: EarshotCannotServe
        expr: earshot_serving == 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: "{{ $labels.instance }} cannot serve {{ $labels.service }}."
          next_step: "`earshot status` says why, and whether other nodes have its share."
      - alert: EarshotHandshakesFail
        # More than one in twenty, and more than one a minute.
        expr: >-
          rate(earshot_handshakes_failed_total[5m]) > 0.05 * rate(earshot_handshakes_sampled_total[5m])
          and increase(earshot_handshakes_failed_total[5m]) > 5
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: Many handshakes of {{ $labels.service }} fail on {{ $labels.instance }}.
          next_step: "Compare the nodes in the column FAILED of `earshot status`. `earshot help clients_fail` has the next step."
      - alert: EarshotNoClients
        # Only for a service that had a new client each second. If silence is never normal on your site, delete the second line, and page.
        expr: >-
          time() - max by (job, service) (earshot_last_client_timestamp_seconds) > 600
          and sum by (job, service) (rate(earshot_connections_total[1h] offset 10m)) > 1
        for: 2m
        labels: {severity: warn}
        annotations:
          summary: No new client of {{ $labels.service }} has been served for 10 minutes.
          next_step: Try the service from a client. A filter in front of all nodes looks like a quiet site.
      - alert: EarshotSegmentFault
        expr: earshot_segment_faults > 0
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: The test of the clients' segment fails on {{ $labels.instance }}, and moving buckets would not help.
          next_step: "`earshot status` says what fails. Check the switch ports, VLANs and the default route."
      - alert: EarshotSlowDisk
        expr: earshot_disk_write_seconds > 0.5 or earshot_disk_full == 1
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: The disk of data_dir on {{ $labels.instance }} is slow or full. Failovers and changes may wait.
          next_step: "`earshot status` says which. Free some space, or move data_dir to a quieter disk."
      - alert: EarshotLeaseNarrow
        expr: increase(earshot_lease_remaining_ratio_bucket{le="0.1"}[10m]) > 3
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: "{{ $labels.instance }} renews its lease at the last moment."
          next_step: The machine or its network stands still now and then. Find out why, or set a longer `lease`.
      - alert: EarshotRepairedAgain
        expr: increase(earshot_repairs_total[1h]) > 3
        labels: {severity: warn}
        annotations:
          summary: Another program on {{ $labels.instance }} keeps changing Earshot's rules or addresses.
          next_step: Look for a firewall script or a network manager that removes what it does not know.
      - alert: EarshotConfigDiffers
        expr: earshot_config_ok == 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: The config of {{ $labels.instance }} has an error, waits for a restart, or differs from the cluster's.
          next_step: "`earshot status` says which. `earshot apply` or `earshot reload` ends it."
