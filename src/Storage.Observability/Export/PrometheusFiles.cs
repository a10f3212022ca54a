using System.Text.Json;

namespace Storage.Observability;

/// <summary>Prometheus's configuration for a cluster.</summary>
public static class PrometheusFiles
{
    /// <summary>The alert rules for Prometheus, as the text of <c>alerts.yml</c>.</summary>
    public static string Rules()
    {
        using var text = new StreamReader(typeof(PrometheusFiles).Assembly.GetManifestResourceStream("alerts.yml")!);
        return text.ReadToEnd();
    }

    /// <param name="monitors">HOST:PORT of their web servers.</param>
    /// <param name="identity">The folder of the identity by which to scrape; null for plain text.</param>
    public static string Configuration(IEnumerable<string> monitors, string? identity)
    {
        string scheme = identity is null ? "http" : "https";
        string tls = identity is null
            ? "{}"
            : $"{{ca_file: {File("ca-cert.pem")}, cert_file: {File("identity.pem")}, "
                + $"key_file: {File("identity.pem")}}}";
        string discovery = string.Join(
            '\n',
            monitors.Select(address =>
                $"      - {{url: '{scheme}://{address}/metrics/targets', refresh_interval: 30s, tls_config: *tls}}"
            )
        );
        return $$"""
            rule_files: [alerts.yml]
            scrape_configs:
              - job_name: storage
                scrape_interval: 5s
                scrape_timeout: 4s
                scheme: {{scheme}}
                tls_config: &tls {{tls}}
                # Every monitor can tell of the whole cluster; this way only the leading one does.
                params: {cluster: [leader]}
                http_sd_configs: &daemons
            {{discovery}}
              # For dashboards and alerts that were made for Ceph.
              - job_name: ceph
                metrics_path: /metrics/ceph
                scrape_interval: 15s
                scheme: {{scheme}}
                tls_config: *tls
                params: {cluster: [leader]}
                http_sd_configs: *daemons
                relabel_configs:
                  - {source_labels: [role], regex: osd, action: drop}
                  - {regex: daemon|host, action: labeldrop}
                # One series whichever monitor leads: with two, joins on pool_id fail.
                metric_relabel_configs:
                  - {source_labels: [role], regex: mon, target_label: instance, replacement: ceph_cluster}
                  - {regex: role, action: labeldrop}

            """;

        string File(string name) => JsonSerializer.Serialize(Path.Combine(identity!, name));
    }
}
