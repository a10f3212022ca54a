using System.Text;
using Storage.Coding;

namespace Storage.Nodes.Guests;

/// <summary>Installs the package's module of the policy where it is missing, and a second module for folders that the
/// first does not know.</summary>
internal sealed class SelinuxRules(ConfinedMachine machine) : IGuestRules
{
    private const string Module = "storage_cluster";
    private const string LocalModule = Module + "_local";
    private const string Folder = "/etc/storage/selinux";
    private const string Installer = "/usr/lib/storage/selinux-module";

    // Below the package's 200, so that the package's module wins once it is installed.
    private const string Priority = "150";

    public string Name => "SELinux";

    public bool IsOn => machine.Has("/sys/fs/selinux/enforce");

    public ConfinementReport Apply(GuestPlaces places)
    {
        string[][] installed = ListModules();
        var wanted = new Dictionary<string, string>();
        if (!installed.Any(row => row[1] == Module && row[0] != Priority))
        {
            wanted[Module] = PackagedModule();
        }

        if (DescribeLocal(places) is { Length: > 0 } local)
        {
            wanted[LocalModule] = local;
        }

        List<string> changes = Keep(wanted, installed);
        string[] files =
        [
            "/usr/bin/storage",
            "/usr/lib/storage",
            "/etc/libvirt/hooks/qemu.d/storage",
            "/etc/libvirt/hooks/daemon.d/storage",
            .. GuestConfinement.PackagedFolders.SelectMany(SocketsIn),
            .. places is { Certificates: { } usual, UnusualCertificates: null } ? [usual] : (string[])[],
        ];
        if (machine.Run("restorecon", ["-iRv", .. files]).Length > 0)
        {
            changes.Add("gave the sockets, the hooks and the certificates their labels for SELinux");
        }

        // Within a home folder restorecon would go by the policy's rules for such folders, and not by the module's.
        foreach (string folder in places.SocketFolders.Except(GuestConfinement.PackagedFolders))
        {
            SocketsIn(folder).ToList().ForEach(socket => machine.Run("chcon", $"--type={Module}_socket_t", socket));
        }

        if (places.UnusualCertificates is { } certificates)
        {
            machine.Run("chcon", "--recursive", "--type=cert_t", certificates);
        }

        return new(
            Name,
            changes,
            changes.Count > 0 && wanted.ContainsKey(Module)
                ? ["restart a gateway that systemd runs, so that it enters its domain of SELinux"]
                : []
        );
    }

    public IReadOnlyList<string> Revert()
    {
        if (!machine.List(Folder, "*.cil").Any())
        {
            return [];
        }

        // A file whose label has left the policy is closed to all confined programs.
        string[] labeled =
        [
            .. machine
                .Read(FileOf(LocalModule))
                .Split('\n')
                .Where(line => line.StartsWith("; /", StringComparison.Ordinal))
                .Select(line => line[2..]),
        ];
        List<string> changes = Keep([], ListModules());
        if (IsOn)
        {
            string[] files = [.. labeled, .. GuestConfinement.PackagedFolders.SelectMany(SocketsIn)];
            machine.Run("restorecon", ["-iR", "/usr/bin/storage", "/usr/lib/storage", .. files]);
        }

        return changes;
    }

    public IEnumerable<string> Advise(string? socket, string? certificates)
    {
        string local = machine.Read(FileOf(LocalModule));
        if (socket is not null && Path.GetDirectoryName(socket) is { } folder)
        {
            bool isPackaged = GuestConfinement.PackagedFolders.Contains(folder);
            if (Path.GetFileName(socket) != "nbd.sock" && !GuestPlaces.IsVhost(socket))
            {
                yield return "with SELinux, a guest may open an NBD socket only if it is named nbd.sock";
            }

            if (isPackaged ? IsOn && !machine.Has(Installer) && !machine.Has(FileOf(Module)) : !Covers(folder))
            {
                yield return $"with SELinux, 'storage libvirt setup' on the hypervisor lets guests reach {folder}";
            }
        }

        if (GuestPlaces.NeedsRule(certificates) && !Covers(certificates!))
        {
            yield return $"with SELinux, QEMU cannot read {certificates}: copy it to {GuestPlaces.UsualCertificates}/";
        }

        bool Covers(string path) => local.Contains($"; {path}\n", StringComparison.Ordinal);
    }

    private static string FileOf(string module) => $"{Folder}/{module}.cil";

    private static string Pattern(string path) =>
        path.Replace(".", "\\.", StringComparison.Ordinal).Replace("+", "\\+", StringComparison.Ordinal);

    private static string PackagedModule()
    {
        using Stream stream = typeof(SelinuxRules).Assembly.GetManifestResourceStream($"{Module}.cil")!;
        return UserText.Decode(UserText.Read(stream, Module));
    }

    private IEnumerable<string> SocketsIn(string folder) =>
        machine.List(folder, "nbd.sock").Concat(machine.List(folder, "vhost-*"));

    // Each row has a priority and a name.
    private string[][] ListModules() =>
        [
            .. machine
                .Run("semodule", "--list-modules=full")
                .Split('\n')
                .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
                .Where(row => row.Length >= 2),
        ];

    // Makes these the modules of ours, in one transaction. A module's file stays in the folder to tell what is
    // installed, so it is moved there last.
    private List<string> Keep(Dictionary<string, string> wanted, string[][] installed)
    {
        string[] present =
        [
            .. installed.Where(row => row is [Priority, Module or LocalModule, ..]).Select(row => row[1]),
        ];
        string[] stale = [.. present.Except(wanted.Keys)];
        string[] fresh =
        [
            .. wanted.Keys.Where(name => !present.Contains(name) || machine.Read(FileOf(name)) != wanted[name]),
        ];
        if (stale.Length + fresh.Length > 0)
        {
            // A file that is empty tells Revert to look, and the next Apply to install again.
            Array.ForEach(fresh, name => machine.Write(FileOf(name), ""));
            Array.ForEach(fresh, name => machine.Write(FileOf($"new/{name}"), wanted[name]));
            machine.Run(
                "semodule",
                [
                    $"--priority={Priority}",
                    .. stale.Select(name => $"--remove={name}"),
                    .. fresh.Select(name => $"--install={FileOf($"new/{name}")}"),
                ]
            );
            Array.ForEach(fresh, name => machine.Move(FileOf($"new/{name}"), FileOf(name)));
        }

        machine.List(Folder, "*.cil").Except(wanted.Keys.Select(FileOf)).ToList().ForEach(machine.Delete);
        return
        [
            .. stale.Select(name => $"removed the SELinux module {name}"),
            .. fresh.Select(name => $"installed the SELinux module {name}"),
        ];
    }

    // A comment names each folder, for Advise and Revert.
    private string DescribeLocal(GuestPlaces places)
    {
        var text = new StringBuilder();
        string[] folders = [.. places.SocketFolders.Except(GuestConfinement.PackagedFolders)];
        foreach (string folder in folders)
        {
            string type = TypeOf(folder);
            text.Append(
                $"""
                ; {folder}
                (typetransition {Module}_gateway {type} sock_file "nbd.sock" {Module}_socket_t)
                (typetransition {Module}_gateway {type} sock_file "vhost.new" {Module}_socket_t)
                (filecon "{Pattern(folder)}/(nbd\.sock|vhost-[^/]+)" socket {Module}_socket)
                {Searches(folder)}
                """
            );
        }

        if (folders.Length > 0)
        {
            // Such a gateway may have been started from a shell. Its files in memory have one type in each policy.
            text.Append(
                $"""
                (typeattribute {Module}_gateway)
                (typeattributeset {Module}_gateway ({Module}_t unconfined_t))
                (allow virt_domain unconfined_t (unix_stream_socket (connectto)))
                (allow virt_domain unconfined_t (fd (use)))
                (optional {Module}_tmp (allow virt_domain user_tmp_t (file (getattr read write map))))
                (optional {Module}_tmpfs (allow virt_domain user_tmpfs_t (file (getattr read write map))))

                """
            );
        }

        if (places.UnusualCertificates is { } certificates)
        {
            text.Append(
                $"""
                ; {certificates}
                (filecon "{Pattern(certificates)}(/.*)?" any (system_u object_r cert_t ((s0) (s0))))
                {Searches(certificates)}
                """
            );
        }

        return text.ToString();
    }

    private string Searches(string folder)
    {
        var types = new SortedSet<string>(StringComparer.Ordinal);
        for (string? path = folder; path is not null; path = Path.GetDirectoryName(path))
        {
            types.Add(TypeOf(path));
        }

        return string.Concat(types.Select(type => $"(allow virt_domain {type} (dir (search)))\n"));
    }

    // A folder that its gateway has yet to make will get the type of the folder above.
    private string TypeOf(string folder) =>
        !machine.Has(folder) ? TypeOf(Path.GetDirectoryName(folder)!)
        : machine.Run("stat", "--format=%C", folder).Split(':') is [_, _, var type, ..] ? type
        : throw new OperatorException($"{folder} has no label of SELinux; run 'restorecon {folder}'.");
}
