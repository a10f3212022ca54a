using Storage.Cluster;

namespace Storage.Csi.Failover;

/// <summary>How a controller frees the volumes of dead nodes.</summary>
/// <param name="After">How long a node's condition Ready must have been Unknown.</param>
/// <param name="Api">The Kubernetes API server.</param>
/// <param name="CredentialsFolder">Holds the files <c>token</c> and <c>ca.crt</c>, which may change at any time.
/// </param>
public sealed record FailoverOptions(TimeSpan After, Uri Api, string CredentialsFolder)
{
    private const string ServiceAccount = "/var/run/secrets/kubernetes.io/serviceaccount";

    /// <summary>Reads the options of <c>csi run</c>.</summary>
    /// <param name="after">A time from 15 seconds to an hour; null for no failover.</param>
    /// <param name="api">An HTTPS address; null for the one that a pod's environment names.</param>
    /// <param name="credentials">A folder; null for that of the pod's service account.</param>
    /// <param name="warn">Told of a time that may have been meant otherwise.</param>
    /// <returns>Null for no failover.</returns>
    /// <exception cref="OperatorException">One is not valid, or is missing outside of a pod.</exception>
    public static FailoverOptions? Parse(string? after, string? api, string? credentials, Action<string>? warn = null)
    {
        if (after is null)
        {
            return api is null && credentials is null
                ? null
                : throw new OperatorException("--kubernetes-api and --kubernetes-credentials need --failover-after.");
        }

        TimeSpan time = Durations.Parse(after, VolumeFence.Silence, TimeSpan.FromHours(1), warn);
        return
            Uri.TryCreate(api ?? ApiOfPod(), UriKind.Absolute, out Uri? address)
            && address is { Scheme: "https", UserInfo: "", PathAndQuery: "/" }
            ? new FailoverOptions(
                time,
                address,
                Path.GetFullPath(credentials is [_, ..] ? credentials : ServiceAccount)
            )
            : throw new OperatorException(
                "--failover-after needs the address of the Kubernetes API server. Run the driver in a pod, or give "
                    + "--kubernetes-api https://HOST:PORT."
            );
    }

    private static string ApiOfPod() =>
        NodeAddress.TryParse(
            $"{Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST")}:"
                + Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_PORT"),
            out NodeAddress address
        )
            ? $"https://{address}"
            : "";
}
