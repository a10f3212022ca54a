# Each rule names a cause, and keeps quiet where another one has named it. 'storage health mute CODE' silences
# those that come from health checks.
groups:
  - name: storage
    interval: 5s
    rules:
      - alert: StorageUnreachable
        expr: absent(up{job="storage", role="mon"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus finds no monitor
          description: Look at the monitors' machines, and at the certificate by which Prometheus scrapes.
      - alert: StorageNoQuorum
        expr: count by (cluster) (up{job="storage", role="mon"}) unless on (cluster) storage_health_status
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No monitor leads, so nothing is known of the cluster
          description: Start a majority of the monitors; 'storage mon status' names those that answer.
      - alert: StorageMonitorDown
        expr: >
          min by (cluster, mon) (storage_mon_in_quorum) == 0 and on (cluster) storage_health_check{code="MON_DOWN"} > 0
        # A single scrape can meet a restart.
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mon }} is not in the quorum"
          description: Look at the daemon and its network; replace it if its disk is lost.
      - alert: StorageOsdDown
        expr: >
          max by (cluster, osd) (storage_osd_in - storage_osd_up - storage_osd_stopped) == 1
          and on (cluster) storage_health_check{code="OSD_DOWN"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.osd }} has failed, or is cut off"
          description: Look at the daemon and its node; if the disk is dead, run 'storage osd replace N --device DISK'.
      - alert: StorageGatewayDown
        expr: >
          max by (cluster, gateway) (storage_gateway_up + storage_gateway_stopped) == 0
          and on (cluster) storage_health_check{code="GATEWAY_DOWN"} > 0
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "Gateway {{ $labels.gateway }} has failed, or is cut off"
          description: Start it. If it is gone for good, run 'storage gateway rm NAME'.
      - alert: StorageTargetsOnOnePath
        expr: >
          max by (cluster, protocol) (storage_target_portals_up == 1 and storage_target_portals > 1
          and on (cluster, instance, protocol) storage_target_sessions > 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Hosts have only one path left over {{ $labels.protocol }}"
          description: Start the other block gateways; 'storage gateway ls' lists them.
      - alert: StorageDaemonCrashed
        expr: changes(storage_daemon_start_timestamp_seconds[10m]) > 0 and storage_daemon_crashed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.daemon }} on {{ $labels.host }} is back after a crash"
          description: Its log tells why it ended; if it does not, the kernel's does.
      - alert: StorageDaemonKeepsCrashing
        expr: max by (cluster) (storage_health_check{code="DAEMON_CRASHING"}) > 0
        labels: {severity: warning}
        annotations:
          summary: A daemon has crashed three times or more within a day
          description: "'storage health crashes' names it, and --acknowledge ends this alert."
      - alert: StorageDataUnavailable
        # A PG that is readonly is peered too; the next rule names it.
        expr: >
          (sum by (cluster, pool) (storage_pool_pgs_in_state{state=~"peered|down|incomplete|stale"}) > 0)
          unless sum by (cluster, pool) (storage_pool_pgs_in_state{state=~"peered|down|incomplete|stale"})
          == sum by (cluster, pool) (storage_pool_pgs_in_state{state="readonly"})
        # While a primary is replaced, a single scrape can meet such a state.
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "PGs of pool {{ $labels.pool }} have too few copies or shards to serve"
          description: "'storage health --detail' names them, 'storage pg query PG' the OSDs that they wait for."
      - alert: StorageWritesWait
        expr: sum by (cluster, pool) (storage_pool_pgs_in_state{state="readonly"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "PGs of pool {{ $labels.pool }} have enough shards to read, and too few to write"
          description: "Start the OSDs that 'storage pg query PG' names, or mark them out to rebuild their shards."
      - alert: StorageClientsWait
        expr: >
          storage_gateway_longest_wait_seconds > 6
          unless on (cluster) storage_pool_pgs_in_state{state=~"peered|down|incomplete|stale"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.daemon }} on {{ $labels.host }} has waited {{ $value | humanizeDuration }} for an OSD"
          description: "'storage ops slow' tells why; if it lists nothing, the gateway does not reach that OSD."
      - alert: StorageDiskSlow
        # Without 'up', the last interval of an OSD that has died would count again and again.
        expr: >
          (histogram_quantile(0.5, irate(storage_osd_commit_seconds_bucket[1m])) > 0.05)
          > on (cluster) group_left
          4 * quantile by (cluster) (0.5, histogram_quantile(0.5, irate(storage_osd_commit_seconds_bucket[1m])) > 0)
          unless on (cluster) max_over_time(storage_health_check{code="OSD_FULL"}[1m]) > 0
          and on (instance) up{job="storage"} == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.daemon }} takes {{ $value | humanizeDuration }}, far longer than others"
          description: All writes to its PGs wait for it. See 'storage osd perf'; 'storage osd out N' ends that.
      - alert: StorageDiskSick
        expr: max by (cluster, code) (storage_health_check{code=~"OSD_DISK_(HUNG|SLOW|ERRORS)"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }}: a disk hangs, or stays far slower than its peers"
          description: "'storage health --detail' names host, device and serial, and tells whether it is marked down."
      - alert: StorageDiskDamage
        expr: increase(storage_osd_read_errors_total[10m]) > 0 or increase(storage_osd_write_losses_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.daemon }} has found damaged data on its disk"
          description: It is repaired from other copies. If this comes again, replace the disk.
      - alert: StorageDiskFailing
        expr: max by (cluster, osd_host, device, serial) (storage_osd_disk_failing) > 0
        labels: {severity: warning}
        annotations:
          summary: "SMART says that {{ $labels.device }} on {{ $labels.osd_host }} (serial {{ $labels.serial }}) fails"
          description: "'storage health --detail' names its OSDs. Mark them out, and replace the disk."
      - alert: StorageDatabaseRoom
        expr: max by (cluster, code) (storage_health_check{code=~"OSD_DATABASE_(LOW|FULL)"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }}: the file system of an OSD's database runs out of room"
          description: "'storage osd df' tells where. Without room the OSD is marked down; its PGs lack a copy."
      - alert: StorageDataDamaged
        expr: max by (cluster) (storage_health_check{code=~"PG_DAMAGED|OBJECT_UNFOUND|DATA_LOST|BUCKET_INDEX_LOST"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: There is damage that the cluster does not repair by itself
          description: "'storage health --detail' names the PGs and the next step."
      - alert: StorageShareDamaged
        expr: max by (cluster) (storage_health_check{code="SHARE_DAMAGED"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The file system of a share is damaged
          description: "'storage health --detail' names the share, and 'storage share check NAME' the damage."
      - alert: StorageFull
        expr: max by (cluster) (storage_health_check{code=~"OSD_FULL|POOL_FULL"}) > 0
        labels: {severity: critical}
        annotations:
          summary: A disk or a quota is full, and writes that need space fail
          description: Delete data, add OSDs or raise the quota; 'storage df' and 'storage osd df' tell where.
      - alert: StorageFillsUp
        expr: predict_linear(max by (cluster, pool) (storage_pool_available_bytes)[1d:10m], 5 * 86400) < 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "At the last day's pace, pool {{ $labels.pool }} is full within five days"
          description: Add OSDs, or delete data.
      - alert: StorageTiersThrash
        # A drain moves all of a tier, which may be far more than the others hold.
        expr: >
          sum by (cluster, pool) (increase(storage_pool_tier_moved_bytes_total{direction="up"}[1d]))
          > 3 * max by (cluster, pool) (max_over_time(storage_pool_tier_stored_bytes[1d])
          and on (cluster, pool, tier) storage_pool_tier_info{rank="0"})
          unless on (cluster, pool) max_over_time(storage_pool_tier_draining[1d]) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} has moved three times its fast tier's content up within a day"
          description: "Its hot data does not fit that tier. 'storage pool heat POOL' tells what more flash brings."
      - alert: StorageNotVerified
        expr: >
          max by (cluster) (storage_pgs_unverified) > 0
          or time() - max by (cluster) (storage_verified_since_timestamp_seconds) > 14 * 86400
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: Not all copies are known to be equal
          description: "'storage prove pool NAME' tells what is not known; --now compares at once."
      - alert: StorageMirror
        expr: max by (cluster, code) (storage_health_check{code=~"MIRROR_(LATE|SPLIT)"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }}: the loss of a site would cost more than was promised"
          description: "'storage mirror status', at both sites, tells why."
      - alert: StorageScheduleMissed
        expr: max by (cluster) (storage_health_check{code="SCHEDULE_MISSED"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Scheduled snapshots or backups are overdue
          description: "'storage schedule ls' tells which, and why."
      - alert: StorageProtectionLapsed
        expr: max by (cluster) (storage_health_check{code="PROTECTION_LAPSED"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Volumes have lost their schedules or mirrors
          description: "'storage health --detail' tells which, and why."
      - alert: StorageSiteLost
        expr: max by (cluster) (storage_health_check{code="SITE_LOST"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Writes are at one site only
          description: "'storage cluster stretch status' tells which site is lost, and whether it is being filled."
      - alert: StorageHealth
        expr: >
          max by (cluster, code)
          (storage_health_check{code!~"(MON|OSD)_DOWN|(OSD|POOL)_FULL|PG_DAMAGED|OSD_SCRUB_ERRORS|OBJECT_UNFOUND",
          code!="SCHEDULE_MISSED", code!="PROTECTION_LAPSED", code!="DATA_LOST", code!="BUCKET_INDEX_LOST",
          code!="SHARE_DAMAGED", code!="DAEMON_CRASHING",
          code!~"GATEWAY_DOWN|MIRROR_(LATE|SPLIT)|SITE_LOST|OSD_DISK_(FAILING|HUNG|SLOW)|OSD_DATABASE_(LOW|FULL)"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }} has been raised for five minutes"
          description: "'storage health --detail' tells what to do."
