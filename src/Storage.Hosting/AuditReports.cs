using Grpc.Core;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Hosting;

/// <summary>Gives commands' entries to the audit log through the admin API.</summary>
public static class AuditReports
{
    /// <summary>Sends entries, and waits until the monitors have stored them.</summary>
    /// <param name="cluster">The cluster, with the identity under which the entries will stand.</param>
    /// <param name="entries">At most 100.</param>
    /// <param name="patience">The time for all of it, also for renewing a certificate that is due.</param>
    /// <exception cref="Exception">One of those that <see cref="IsUndelivered"/> knows.</exception>
    public static Task SendAsync(ClusterFile cluster, IReadOnlyList<AuditEntry> entries, TimeSpan patience) =>
        Task.Run(async () =>
            {
                using AdminClient admin = cluster.ConnectAdmin(new AdminClientOptions { Timeout = patience });
                try
                {
                    await admin.AuditReportAsync(new AuditReportRequest { Entries = { entries } });
                }
                catch (RpcException e) when (e.StatusCode == StatusCode.InvalidArgument)
                {
                    // A monitor of release 1.5 refuses fields that it does not know.
                    await admin.AuditReportAsync(
                        new AuditReportRequest { Entries = { entries.Select(AuditText.WithoutCommand) } }
                    );
                }
            })
            .WaitAsync(patience);

    /// <summary>Whether an exception says that the monitors were not reached or have refused, or that the identity
    /// cannot be read.</summary>
    public static bool IsUndelivered(Exception failure) =>
        failure
            is RpcException
                or TimeoutException
                or OperatorException
                or IOException
                or UnauthorizedAccessException
                or FormatException
                or ArgumentException
                or System.Security.Cryptography.CryptographicException;
}
