using Storage.Coding;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Writes the lines that connect one host to a target through all portals. They use no discovery, so they
/// touch no other disk of the host. Whatever a user has typed is quoted.</summary>
internal sealed class ConnectCommands(Target target, TargetHost host, IReadOnlyList<TargetPortal> portals)
{
    private const string EsxiAdapter = "vmhba64";

    // With these settings a host gives up a closed connection after one second, and then uses another path.
    private static readonly string[] s_multipath =
    [
        "devices {",
        "    device {",
        "        vendor \"^STORAGE\"",
        "        product \"^VOLUME\"",
        "        path_grouping_policy group_by_prio",
        "        prio alua",
        "        path_checker tur",
        "        failback immediate",
        "        fast_io_fail_tmo 1",
        "        no_path_retry queue",
        "    }",
        "}",
    ];

    /// <summary>The same host with words in the places of its secrets.</summary>
    public static TargetHost WithPlaceholders(TargetHost host) =>
        host with
        {
            ChapUser = host.ChapUser is null ? null : "USER",
            Secret = host.Secret is null ? null : "SECRET",
            TargetUser = host.TargetUser is null ? null : "TARGET_USER",
            TargetSecret = host.TargetSecret is null ? null : "TARGET_SECRET",
            TlsKey = host.TlsKey is null ? null : "TLS_KEY",
        };

    /// <summary>The URL of a target at one portal, with a host's CHAP secrets if one is given. libiscsi decodes no
    /// escapes, so secrets that contain its separators are left out.</summary>
    public static string UrlOf(Target target, TargetHost? host, TargetPortal portal)
    {
        if (target.Protocol == TargetProtocol.Nvme)
        {
            return $"nvme+tcp://{portal.EndPoint}/{target.Name}";
        }

        string texts = host?.ChapUser + host?.Secret + host?.TargetUser + host?.TargetSecret;
        bool hasSecrets = texts.Length > 0 && !texts.Any("@%?&/#".Contains);
        return $"iscsi://{(hasSecrets ? $"{host!.ChapUser}%{host.Secret}@" : "")}{portal.EndPoint}/{target.Name}/0"
            + (
                hasSecrets && host!.TargetSecret is not null
                    ? $"?target_user={host.TargetUser}&target_password={host.TargetSecret}"
                    : ""
            );
    }

    /// <summary>The lines for each kind of host that has a driver for the protocol.</summary>
    public HostCommands[] All() =>
        target.Protocol == TargetProtocol.Nvme
            ? [Of("linux", NvmeCli()), Of("esxi", EsxiNvme()), Of("linux-boot", NvmeAtBoot())]
            :
            [
                Of("linux", OpenIscsi()),
                Of("multipath.conf", s_multipath),
                Of("esxi", EsxiIscsi()),
                Of("windows", PowerShell()),
            ];

    private static HostCommands Of(string system, IEnumerable<string> lines) =>
        new() { System = system, Lines = { lines } };

    // CHAP's texts are ASCII, so they have none of the other characters that PowerShell takes for a quote.
    private static string ForPowerShell(string text) => $"'{text.Replace("'", "''", StringComparison.Ordinal)}'";

    private static string Option(string name, string? value) =>
        value is null ? "" : $" --{name}={ShellWord.Quote(value)}";

    private IEnumerable<string> NvmeCli()
    {
        string hostNqn = Option("hostnqn", host.Name);
        yield return "modprobe nvme-tcp  # once after each boot";
        if (host.TlsKey is not null)
        {
            yield return "# TLS needs the daemon tlshd of the package ktls-utils, and the next line after each boot.";
            yield return $"nvme check-tls-key{Option("keydata", host.TlsKey)}{hostNqn} --subsysnqn={target.Name} "
                + "--identity=1 --insert";
        }

        foreach (TargetPortal portal in portals)
        {
            yield return $"nvme connect -t tcp -a {portal.Address} -s {portal.Port} -n {target.Name}{hostNqn} "
                + "--keep-alive-tmo=5 --reconnect-delay=2 --ctrl-loss-tmo=-1"
                + Option("dhchap-secret", host.Secret)
                + Option("dhchap-ctrl-secret", host.TargetSecret)
                + (host.TlsKey is null ? "" : " --tls");
        }
    }

    // Linux tries again for ever only once it has been connected. A path whose gateway is dead holds up no other.
    private IEnumerable<string> NvmeAtBoot()
    {
        yield return "retry() { until said=$(\"$@\" 2>&1); do case $said in *already*) return ;; esac; "
            + "echo \"$said\"; sleep 5; done; }";
        foreach (string line in NvmeCli().Where(line => !line.StartsWith('#')))
        {
            yield return line.StartsWith("nvme connect ", StringComparison.Ordinal) ? $"retry {line} &" : line;
        }

        yield return "wait";
    }

    private IEnumerable<string> OpenIscsi()
    {
        string node = $"iscsiadm -m node -T {target.Name}";
        foreach (TargetPortal portal in portals)
        {
            yield return $"{node} -p {ShellWord.Quote(portal.EndPoint.ToString())} -o new";
        }

        (string Name, string? Value)[] settings =
        [
            ("startup", "automatic"),
            ("session.initial_login_retry_max", "40"), // times 15 s; after that the host gives the path up
            ("conn[0].timeo.noop_out_interval", "2"),
            ("conn[0].timeo.noop_out_timeout", "3"),
            ("session.auth.authmethod", host.Secret is null ? null : "CHAP"),
            ("session.auth.username", host.ChapUser),
            ("session.auth.password", host.Secret),
            ("session.auth.username_in", host.TargetUser),
            ("session.auth.password_in", host.TargetSecret),
        ];
        foreach ((string name, string? value) in settings.Where(setting => setting.Value is not null))
        {
            yield return $"{node} -o update -n {ShellWord.Quote("node." + name)} -v {ShellWord.Quote(value!)}";
        }

        // By default, multipath-tools takes only the disks that it was told of.
        if (portals.Count > 1)
        {
            yield return $"multipath -a 3{Convert.ToHexStringLower(target.Naa)}";
        }

        yield return $"{node} --login";
    }

    private IEnumerable<string> EsxiNvme()
    {
        if (host.TlsKey is not null || host.Secret is not null)
        {
            yield return "# Give the host its keys first, as the manual of your release of ESXi says.";
        }

        yield return $"ADAPTER={EsxiAdapter}  # see: esxcli nvme adapter list";
        foreach (TargetPortal portal in portals)
        {
            yield return $"esxcli nvme fabrics connect -a $ADAPTER -i {portal.Address} -p {portal.Port} "
                + $"-s {target.Name}";
        }
    }

    private IEnumerable<string> EsxiIscsi()
    {
        yield return $"ADAPTER={EsxiAdapter}  # see: esxcli iscsi adapter list";
        foreach (TargetPortal portal in portals)
        {
            string where = $"-A $ADAPTER -a {ShellWord.Quote(portal.EndPoint.ToString())} -n {target.Name}";
            string chap = $"esxcli iscsi adapter target portal auth chap set {where} --level=required --direction=";
            yield return $"esxcli iscsi adapter discovery statictarget add {where}";
            if (host.Secret is not null)
            {
                yield return $"{chap}uni{Option("authname", host.ChapUser)}{Option("secret", host.Secret)}";
            }

            if (host.TargetSecret is not null)
            {
                yield return $"{chap}mutual{Option("authname", host.TargetUser)}{Option("secret", host.TargetSecret)}";
            }
        }

        yield return "esxcli storage core adapter rescan -A $ADAPTER";
    }

    private IEnumerable<string> PowerShell()
    {
        if (host.TargetSecret is not null)
        {
            yield return $"Set-IscsiChapSecret -ChapSecret {ForPowerShell(host.TargetSecret)}";
        }

        string chap = host.Secret is null
            ? ""
            : $" -AuthenticationType {(host.TargetSecret is null ? "ONEWAYCHAP" : "MUTUALCHAP")} -ChapUsername "
                + $"{ForPowerShell(host.ChapUser!)} -ChapSecret {ForPowerShell(host.Secret)}";
        foreach (TargetPortal portal in portals)
        {
            // Windows connects only to targets that it has discovered, or that iscsicli has entered. Its
            // flag 4 keeps the target's other portals.
            string where = $"-TargetPortalAddress {portal.Address} -TargetPortalPortNumber {portal.Port}";
            yield return host.AddedBy is null
                ? $"New-IscsiTargetPortal {where}"
                : $"iscsicli AddTarget {target.Name} * {portal.Address} {portal.Port} 0x4 T * * * * * * * * * 0";
            yield return $"Connect-IscsiTarget -NodeAddress {target.Name} {where} -IsPersistent $true"
                + (portals.Count > 1 ? " -IsMultipathEnabled $true" : "")
                + chap;
        }
    }
}
