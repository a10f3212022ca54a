using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Nodes.Guests;
using Storage.Nodes.Results;

namespace Storage.Cli.Volumes;

/// <summary><c>volume attach-line</c>.</summary>
internal static class AttachLineCommand
{
    private static readonly Argument<string> s_name = VolumeOutput.Name();
    private static readonly Option<bool> s_libvirt = new("--libvirt") { Description = "Print libvirt's <disk>." };
    private static readonly Option<bool> s_qemu = new("--qemu") { Description = "Print QEMU's arguments." };
    private static readonly Option<bool> s_readOnly = new("--read-only") { Description = "The guest may only read." };
    private static readonly Option<bool> s_vhost = new("--vhost")
    {
        Description = "Use vhost-user-blk, which is faster than NBD. This machine's gateway makes a socket for it.",
    };
    private static readonly Option<bool> s_plain = new("--no-tls")
    {
        Description = "The gateway serves plain text, although the cluster has identities.",
    };
    private static readonly Option<string?> s_gateway = Text(
        "--gateway",
        "HOST[:PORT]",
        "The gateway. Default: that of this machine, or else the first that is up."
    );
    private static readonly Option<string?> s_socket = Text(
        "--socket",
        "PATH",
        "Use the Unix socket of a gateway on the hypervisor; a node has /var/lib/storage/nbd.sock."
    );
    private static readonly Option<string?> s_certificates = Text(
        "--certificates",
        "DIR",
        "The folder of the identity that QEMU shows, as the hypervisor has it. Default: that of this command."
    );
    private static readonly Option<string?> s_tlsHostname = Text(
        "--tls-hostname",
        "NAME",
        "The name or address in the gateway's certificate, if that is not the one of --gateway."
    );
    private static readonly Option<string?> s_target = Text(
        "--target",
        "DEVICE",
        "vda, the default, vdb, … for a virtio disk; sda, sdb, … for a SCSI disk."
    );
    private static readonly Option<string?> s_delay = Text(
        "--reconnect-delay",
        "TIME",
        "How long requests wait for the gateway before the guest pauses, 1s to 1d; default 5m."
    );
    private static readonly Option<string?> s_release = Text(
        "--libvirt-version",
        "VERSION",
        "The release of the hypervisor's libvirt. Default: that of this machine."
    );

    public static Verb Build() =>
        new Verb(
            "attach-line",
            "Prints what gives a volume or snapshot to a guest of libvirt or QEMU. Advice goes to standard error.",
            "storage volume attach-line vm1 --libvirt --target vdb",
            "storage volume attach-line vm1 --qemu --gateway 10.0.0.100",
            "storage volume attach-line vm1 --qemu --vhost"
        )
        {
            s_name,
            s_libvirt,
            s_qemu,
            s_vhost,
            VhostCommands.ApiSocket,
            s_gateway,
            s_socket,
            s_certificates,
            s_tlsHostname,
            s_plain,
            s_target,
            s_readOnly,
            s_delay,
            s_release,
        }.Does(
            async (run, cancellation) =>
            {
                AttachLineRequest request = Parse(run);
                request.Check();
                var lookup = new GetVolumeRequest { Volume = run.Get(s_name) };
                (Volume volume, ClusterMap map) = await run.CallAsync(
                    async (services, caller) =>
                        (await services.Volumes.GetAsync(lookup, caller, cancellation), services.Context.Client.Map!),
                    cancellation
                );
                AttachLine line = request.IsVhost
                    ? await AttachLines.WriteVhostAsync(volume, request, VhostCommands.GatewayOf(run), cancellation)
                    : new AttachLines(run.Cluster, GatewayRecord.AllOf(map)).Write(volume, request);
                run.Print(line, line.Text);
                line.Advice.ToList().ForEach(ServiceCalls.Warn);
            }
        );

    private static Option<string?> Text(string name, string value, string description) =>
        new(name) { HelpName = value, Description = description };

    private static AttachLineRequest Parse(Invocation run)
    {
        bool isForLibvirt = run.Get(s_libvirt);
        if (isForLibvirt == run.Get(s_qemu))
        {
            throw new OperatorException("give one of --libvirt and --qemu.");
        }

        bool isVhost = run.Get(s_vhost);
        if (!isVhost && run.Get(VhostCommands.ApiSocket) is not null)
        {
            throw new OperatorException("--api-socket goes with --vhost.");
        }

        return new AttachLineRequest
        {
            IsVhost = isVhost,
            Qemu = isForLibvirt ? null : QemuRelease.FindInstalled(),
            IsForLibvirt = isForLibvirt,
            Libvirt = (isForLibvirt, run.Get(s_release)) switch
            {
                (true, { } release) => LibvirtRelease.Parse(release),
                (true, null) => LibvirtRelease.FindInstalled(),
                (false, null) => null,
                _ => throw new OperatorException("--libvirt-version goes with --libvirt."),
            },
            Gateway = run.Get(s_gateway),
            Socket = run.Get(s_socket),
            Certificates = run.Get(s_certificates),
            TlsHostname = run.Get(s_tlsHostname),
            IsPlain = run.Get(s_plain),
            IsReadOnly = run.Get(s_readOnly),
            Target = run.Get(s_target),
            ReconnectDelay = run.Get(s_delay) is { } delay
                ? Durations.Parse(delay, TimeSpan.FromSeconds(1), TimeSpan.FromDays(1), warn: ServiceCalls.Warn)
                : null,
        };
    }
}
