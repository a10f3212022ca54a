using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Daemons;
using Storage.S3;
using Storage.Security;

namespace Storage.Cli.Daemons;

/// <summary><c>s3 mkfs</c> and <c>s3 run</c>.</summary>
internal static class S3DaemonVerbs
{
    public static Verb Mkfs() => GatewayVerbs.Mkfs("s3", 10808, Domain());

    public static Verb Run()
    {
        var verb = new Verb(
            "run",
            "Runs an S3 gateway in the foreground.",
            "storage s3 run --data /var/lib/storage/s3.0",
            "storage s3 run --data cluster/data --listen 127.0.0.1:9000"
        );
        var listen = verb.Option<string?>("--listen", "Where to listen, HOST:PORT, in place of what the folder says.");
        var domain = verb.Takes(Domain());
        var memory = verb.Option<string?>(
            "--memory",
            "Objects' data that all requests hold together; default 256MiB, on a large node a 32nd of its "
                + "memory up to 4GiB.",
            "SIZE"
        );
        var small = verb.Option<string?>(
            "--small-objects",
            "Objects up to this size stand in the index, which OSDs keep in their folders and not on "
                + "their disks; at most 64KiB, default 16KiB.",
            "SIZE"
        );
        var connections = verb.Option<int?>(
            "--connections",
            "Connections served at once, 1 and up; default one for each MiB of --memory, 1000 to 4096.",
            "N"
        );
        var webhooks = verb.Option<string?>(
            "--webhooks",
            "Addresses that notifications may be sent to, with commas; default none.",
            "URL"
        );
        var providers = verb.Option<string?>(
            "--identity-providers",
            "Addresses of OpenID Connect providers and their keys, with commas; default none.",
            "URL"
        );
        var authorities = verb.Option<string?>(
            "--ca-file",
            "Authorities of webhooks and identity providers beside those of the system, as PEM.",
            "FILE"
        );
        var websites = verb.Option<string?>(
            "--website-domain",
            "Domain below which hosts name buckets that are served as websites; default none.",
            "DOMAIN"
        );
        var certificate = verb.Option<string?>(
            "--certificate",
            "Certificate to serve HTTPS with, PEM; default the node's, else plain HTTP.",
            "FILE"
        );
        var certificateKey = verb.Option<string?>(
            "--certificate-key",
            "The certificate's private key, PEM; default in the same file.",
            "FILE"
        );
        return DaemonOptions
            .AddToGateway(verb)
            .Does(
                (run, _) =>
                {
                    (DaemonFile file, DaemonSettings settings) = GatewayVerbs.Read(run, "s3", run.Get(listen));
                    S3Options options = S3Process.OptionsOf(file, run.Get(domain));
                    options = options with
                    {
                        Certificate = run.Get(certificate),
                        CertificateKey = run.Get(certificateKey),
                        WebsiteDomain = run.Get(websites),
                        Webhooks = AddressesOf(webhooks.Name, run.Get(webhooks)),
                        IdentityProviders = AddressesOf(providers.Name, run.Get(providers)),
                        CaPem = OutsideTrust.ReadFile(run.Get(authorities), longest: 1 << 20),
                        SmallObjectBytes = run.Get(small) is { } largest
                            ? SmallBytes(largest)
                            : options.SmallObjectBytes,
                    };
                    long? bytes = run.Get(memory) is { } size
                        ? Least("--memory", Amount.ParseBytes(size, ServiceCalls.Warn), 16 << 20)
                        : null;
                    int? mostConnections = run.Get(connections) is { } most
                        ? (int)Least("--connections", most, 1)
                        : null;
                    int loops = DaemonOptions.Loops(run);
                    return DaemonHost.RunAsync("s3", settings, context => new S3Process(
                        context,
                        file,
                        settings.Logging,
                        DaemonOptions.FaultFolder(run),
                        options
                    )
                    {
                        Loops = loops,
                        MemoryBytes = bytes,
                        MostConnections = mostConnections,
                    });
                }
            );
    }

    private static Option<string?> Domain() =>
        new("--domain")
        {
            Description = "Domain below which hosts name buckets (BUCKET.DOMAIN), or several with commas.",
            HelpName = "DOMAIN",
        };

    private static string? AddressesOf(string option, string? addresses) =>
        (addresses ?? "")
            .Split(',', StringSplitOptions.RemoveEmptyEntries)
            .FirstOrDefault(address =>
                !Uri.TryCreate(address.Trim(), UriKind.Absolute, out Uri? uri) || uri.Scheme is not ("http" or "https")
            )
            is { } wrong
            ? throw new OperatorException($"{option}: '{wrong}' is no address; write http://HOST:PORT/PATH.")
            : addresses;

    private static int SmallBytes(string text) =>
        Amount.ParseBytes(text, ServiceCalls.Warn, isUsuallySmall: true) is <= 64 << 10 and var bytes
            ? (int)bytes
            : throw new OperatorException("--small-objects may be at most 64KiB.");

    private static long Least(string option, long value, long least) =>
        value >= least ? value : throw new OperatorException($"{option} must be at least {least}.");
}
