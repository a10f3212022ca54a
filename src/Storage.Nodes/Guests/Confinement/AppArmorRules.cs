using Storage.Coding;

namespace Storage.Nodes.Guests;

/// <summary>Keeps lines in the file that libvirt includes in every guest's profile. The operator's own lines there
/// stay.</summary>
internal sealed class AppArmorRules(ConfinedMachine machine) : IGuestRules
{
    private const string Abstraction = "/etc/apparmor.d/abstractions/libvirt-qemu";
    private const string PackagedFile = Abstraction + ".d/storage";
    private const string LocalFile = "/etc/apparmor.d/local/abstractions/libvirt-qemu";
    private const string Mark = " # added by 'storage libvirt setup'";

    public string Name => "AppArmor";

    public bool IsOn => machine.Read("/sys/module/apparmor/parameters/enabled").StartsWith('Y');

    // The libvirt of Debian 12 and of Ubuntu 22.04 does not read the folder in which the package has its rules.
    private string[] PackagedLines =>
        machine.Read(Abstraction).Contains("<abstractions/libvirt-qemu.d>", StringComparison.Ordinal)
            ? LinesOf(PackagedFile)
            : [];

    public ConfinementReport Apply(GuestPlaces places)
    {
        if (!machine.Has(Abstraction))
        {
            return new(Name, [], []); // This libvirt does not confine its guests.
        }

        IEnumerable<string> rules = places
            .SocketFolders.SelectMany(folder => (string[])[$"{folder}/nbd.sock", $"{folder}/vhost-*"])
            .Where(path => path != $"{GuestConfinement.PackagedFolders[0]}/vhost-*") // no gateway has them there
            .Select(SocketRule)
            .Concat(places.UnusualCertificates is { } certificates ? [CertificatesRule(certificates)] : []);
        string[] lacking = [.. rules.Except(PackagedLines)];
        IReadOnlyList<string> changes = Keep(lacking);
        List<string> advice = ReloadRunningGuests();
        if (
            lacking.Length > 0
            && !machine.Read(Abstraction).Contains("<local/abstractions/libvirt-qemu>", StringComparison.Ordinal)
        )
        {
            advice.Add($"add the line 'include <local/abstractions/libvirt-qemu>' to {Abstraction}");
        }

        return new(Name, changes, advice);
    }

    public IReadOnlyList<string> Revert() => Keep([]);

    public IEnumerable<string> Advise(string? socket, string? certificates)
    {
        List<string> paths = [];
        List<string> rules = [];
        if (socket is not null)
        {
            paths.Add(socket);
            rules.Add(SocketRule(GuestPlaces.IsVhost(socket) ? $"{Path.GetDirectoryName(socket)}/vhost-*" : socket));
        }

        if (GuestPlaces.NeedsRule(certificates))
        {
            paths.Add(certificates!);
            rules.Add(CertificatesRule(certificates!));
        }

        string[] present = [.. PackagedLines, .. LinesOf(LocalFile).Select(line => line.Split('#')[0].Trim())];
        return from one in paths.Zip(rules)
            where !present.Contains(one.Second)
            select GuestPlaces.CanName(one.First)
                ? $"with AppArmor, the hypervisor needs this line in {LocalFile}: {one.Second}"
                : $"with AppArmor, the hypervisor needs a rule for {ShellWord.Quote(one.First)} in {LocalFile}";
    }

    private static string SocketRule(string pattern) => $"\"{pattern}\" rw,";

    private static string CertificatesRule(string folder) => $"\"{folder}/**.pem\" r,";

    private string[] LinesOf(string file) =>
        machine.Read(file) is { Length: > 0 } text ? text.TrimEnd('\n').Split('\n') : [];

    // Makes these the rules of ours in the local file.
    private IReadOnlyList<string> Keep(string[] rules)
    {
        ILookup<bool, string> lines = LinesOf(LocalFile)
            .ToLookup(line => line.EndsWith(Mark, StringComparison.Ordinal));
        string[] ours = [.. rules.Select(rule => rule + Mark)];
        if (lines[true].SequenceEqual(ours))
        {
            return [];
        }

        // Older releases of libvirt fail without the file, so it stays even if it is empty.
        machine.Write(LocalFile, string.Concat(lines[false].Concat(ours).Select(line => line + "\n")));
        return [ours.Length > 0 ? $"wrote rules for guests into {LocalFile}" : $"removed its rules from {LocalFile}"];
    }

    // A guest that started before the package was installed could get no disk by hot plug.
    private List<string> ReloadRunningGuests()
    {
        List<string> advice = [];
        foreach (string line in LinesOf("/sys/kernel/security/apparmor/profiles"))
        {
            string profile = $"/etc/apparmor.d/libvirt/{line.Split(' ')[0]}";
            if (!line.StartsWith("libvirt-", StringComparison.Ordinal) || !machine.Has(profile))
            {
                continue;
            }

            try
            {
                machine.Run("apparmor_parser", "--replace", "--skip-cache", profile);
            }
            catch (OperatorException e)
            {
                advice.Add($"a running guest gets the rules only at its next start: {e.Message}");
            }
        }

        return advice;
    }
}
