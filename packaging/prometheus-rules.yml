# Alerts for all parts of Mainstem. They expect the scrape job `mainstem`. Change the numbers to fit your load.
groups:
  - name: mainstem
    rules:
      - alert: MainstemDown
        expr: up{job="mainstem"} == 0 or kafka_server_kafkaserver_brokerstate != 3
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not serve"
      - alert: MainstemLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        annotations:
          summary: "A log directory of {{ $labels.instance }} is offline until a restart"
      - alert: MainstemReplicasAreBehind
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        annotations:
          summary: "Some replicas are not in sync"
      - alert: MainstemTooFewReplicas
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        annotations:
          summary: "Writes with acks=all fail in some partitions"
      - alert: MainstemPartitionsWithoutLeader
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        annotations:
          summary: "Some partitions cannot be read or written"
      - alert: MainstemNoLeadingController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        annotations:
          summary: "No partition can get a new leader"
      - alert: MainstemCompactionFails
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0 or kafka_log_logcleaner_deadthreadcount > 0
        for: 15m
        annotations:
          summary: "Compacted topics grow on {{ $labels.instance }}"
      - alert: MainstemRecordsAreDamaged
        expr: mainstem_damaged_partitions > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has damaged records"
      - alert: MainstemWritesFail
        expr: rate(kafka_server_brokertopicmetrics_failedproducerequests_total{topic=""}[5m]) > 0
        for: 5m
        annotations:
          summary: "Writes fail on {{ $labels.instance }}"
      - alert: MainstemWritesAreSlow
        expr: kafka_network_requestmetrics_totaltimems{request="Produce",quantile="0.99"} > 1000
        for: 10m
        annotations:
          summary: "Writes are slow on {{ $labels.instance }}"
      - alert: MainstemGroupFallsBehind
        expr: kafka_consumergroup_lag_sum > 10000 and delta(kafka_consumergroup_lag_sum[15m]) > 0
        for: 15m
        annotations:
          summary: "The lag of {{ $labels.consumergroup }} grows"
      - alert: MainstemGroupIsLate
        expr: mainstem_consumergroup_lag_seconds > 900
        for: 15m
        annotations:
          summary: "Records have waited long for {{ $labels.consumergroup }}"
      - alert: MainstemTransactionHangs
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        annotations:
          summary: "A transaction blocks consumers with read_committed"
      - alert: MainstemClientMemoryIsShort
        expr: mainstem_client_memory_used_bytes / mainstem_client_memory_limit_bytes > 0.5
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} may soon close stalled connections"
      - alert: MainstemDiskIsFillingUp
        expr: mainstem_disk_free_bytes / mainstem_disk_size_bytes < 0.15
        for: 15m
        annotations:
          summary: "A disk of {{ $labels.instance }} is nearly full"
      - alert: MainstemRemoteTierFails
        expr: max(mainstem_remote_problems) > 0
        for: 2m
        annotations:
          summary: "Tiered storage fails or has lost records; mainstem doctor says why"
      - alert: MainstemReplicationAvoidsBucket
        expr: mainstem_replication_bucket_fallback > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} replicates directly between zones; mainstem doctor says why"
      - alert: MainstemBackupIsLate
        expr: max(mainstem_backup_age_seconds) / max(mainstem_backup_interval_seconds) > 3
        for: 5m
        annotations:
          summary: "The cluster makes no restore points; mainstem doctor says why"
      - alert: MainstemBackupIsDamaged
        expr: max(mainstem_backup_damaged_objects) > 0
        annotations:
          summary: "Objects of restore points are damaged or missing"
  - name: mainstem-platform
    rules:
      - alert: MainstemPartIsBroken
        expr: mainstem_health_finding{status="broken"}
        for: 1m
        annotations:
          summary: "{{ $labels.subject }} {{ $labels.cause }}"
      - alert: MainstemHealthIsUnknown
        expr: mainstem_health_status{status="unknown"} == 1
        for: 5m
        annotations:
          summary: "The health of the {{ $labels.part }} is unknown"
      - alert: MainstemPartNeedsAttention
        expr: mainstem_health_finding{status="warning"}
        for: 30m
        annotations:
          summary: "{{ $labels.subject }} {{ $labels.cause }}"
      - alert: MainstemOffsetIsBeyondTheEnd
        expr: kafka_consumergroup_lag < 0
        for: 1m
        annotations:
          summary: "{{ $labels.consumergroup }} will skip records of {{ $labels.topic }}, or reset"
      - alert: MainstemConnectorIsUnhealthy
        expr: mainstem_connect_task_healthy == 0 or kafka_connect_connector_status{status="failed"}
        for: 1m
        annotations:
          summary: "{{ $labels.connector }} gets no work done"
      - alert: MainstemConnectorIsBlocked
        expr: mainstem_connect_task_blocked == 1
        for: 5m
        annotations:
          summary: "{{ $labels.connector }} cannot get at some of its input"
      - alert: MainstemCertificateExpires
        expr: mainstem_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "The certificate of {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days"
      - alert: MainstemConnectorHasLostData
        expr: mainstem_connect_task_loss == 1
        annotations:
          summary: "{{ $labels.connector }} waits until somebody accepts a loss"
      # A counter that is above 0 in its first scrape has no increase.
      - alert: MainstemConnectorSkipsRecords
        expr: >-
          increase(kafka_connect_task_error_metrics_total_records_skipped[5m]) > 0
          or kafka_connect_task_error_metrics_total_records_skipped > 0
          unless kafka_connect_task_error_metrics_total_records_skipped offset 5m
        annotations:
          summary: "{{ $labels.connector }} skips records"
      - alert: MainstemQueryHasFailed
        expr: mainstem_sql_queries{state="ERROR"} > 0
        for: 1m
        annotations:
          summary: "A query has failed on {{ $labels.instance }}"
      - alert: MainstemQuerySkipsRecords
        expr: >-
          increase(mainstem_sql_row_errors_total[5m]) > 0
          or mainstem_sql_row_errors_total > 0
          unless mainstem_sql_row_errors_total offset 5m
        annotations:
          summary: "{{ $labels.query_id }} has errors of the kind {{ $labels.kind }}"
      - alert: MainstemRegistryTopicIsLost
        expr: mainstem_registry_topic_readable == 0 or mainstem_registry_topic_losses_total > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} cannot read the topic of the schemas, or has seen it lose records"
