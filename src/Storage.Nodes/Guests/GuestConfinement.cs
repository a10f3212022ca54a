using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Machine;

namespace Storage.Nodes.Guests;

/// <summary>What <see cref="GuestConfinement"/> has done.</summary>
/// <param name="Protection"><c>AppArmor</c> or <c>SELinux</c>; null if neither is on.</param>
/// <param name="Changes">A sentence for each change; none if all was as it should be.</param>
/// <param name="Advice">What is left for the operator to do.</param>
public sealed record ConfinementReport(string? Protection, IReadOnlyList<string> Changes, IReadOnlyList<string> Advice);

/// <summary>Lets libvirt's guests reach a gateway's NBD and vhost sockets where AppArmor or SELinux confines
/// them. The package's rules cover the usual places, and this adds what a machine lacks. No rule covers
/// <c>api.sock</c>. The files' own permissions are left alone.</summary>
public sealed class GuestConfinement
{
    private readonly IGuestRules[] _protections;

    /// <summary>For this machine.</summary>
    public GuestConfinement()
        : this(new ConfinedMachine("/", SystemTool.Run)) { }

    internal GuestConfinement(ConfinedMachine machine) =>
        _protections = [new AppArmorRules(machine), new SelinuxRules(machine)];

    /// <summary>The folders in which the package's gateways have their sockets.</summary>
    public static IReadOnlyList<string> PackagedFolders { get; } =
    [NodeFile.DefaultFolder, Path.Combine(NodeFile.DefaultFolder, DaemonUser.SocketFolder)];

    private IGuestRules? Active => Array.Find(_protections, rules => rules.IsOn);

    /// <summary>Puts the rules in place, also for running guests, and in place of those of an earlier call. It needs
    /// root, and is to be called after libvirt's hooks were written.</summary>
    /// <param name="socketFolders">The folders that hold <c>nbd.sock</c> and the vhost sockets.</param>
    /// <param name="certificates">The folder of the identity that QEMU reads; null for none.</param>
    /// <exception cref="OperatorException">No rule can name one of the folders, or a tool of the protection has failed.
    /// The same call may be made again.</exception>
    public ConfinementReport Apply(IEnumerable<string> socketFolders, string? certificates = null)
    {
        if (Active is not { } rules)
        {
            return new(null, [], []);
        }

        var places = new GuestPlaces(
            [.. socketFolders.Select(RuleFolder).Distinct().Order(StringComparer.Ordinal)],
            certificates is null ? null : RuleFolder(certificates)
        );
        return rules.Apply(places);
    }

    /// <summary>Takes back what <see cref="Apply"/> has added. The package's rules stay.</summary>
    /// <exception cref="OperatorException">A tool of the protection has failed.</exception>
    public ConfinementReport Revert() => new(Active?.Name, [.. _protections.SelectMany(rules => rules.Revert())], []);

    /// <summary>Says what a guest lacks for one disk, and changes nothing. Where neither protection is on, the disk
    /// may be meant for another machine, so it says what each of them would need.</summary>
    /// <param name="socket">The disk's Unix socket; null for TCP.</param>
    /// <param name="certificates">The folder of the identity that QEMU reads; null for none.</param>
    public IEnumerable<string> Advise(string? socket, string? certificates)
    {
        string? link = socket is null ? null : RealPath(socket);
        string? folder = certificates is null ? null : RealPath(certificates);
        return (Active is { } active ? [active] : _protections).SelectMany(rules => rules.Advise(link, folder));
    }

    private static string RuleFolder(string folder) =>
        RealPath(folder) is var path && GuestPlaces.CanName(path)
            ? path
            : throw new OperatorException(
                $"no rule of AppArmor or SELinux can name the folder {ShellWord.Quote(path)}; use one whose path has "
                    + $"only letters, digits and the signs {GuestPlaces.Signs}"
            );

    // Both protections judge the file to which a link leads. What does not exist yet is taken as it is written.
    private static string RealPath(string path)
    {
        const int MostLinks = 40; // as in Linux
        var ahead = new Stack<string>(Enumerable.Reverse(Path.GetFullPath(path).Split('/')));
        string done = "/";
        for (int links = 0; ahead.TryPop(out string? name); )
        {
            string next = Path.GetFullPath(Path.Combine(done, name));
            if (links < MostLinks && new FileInfo(next).LinkTarget is { } target)
            {
                links++;
                done = Path.IsPathRooted(target) ? "/" : done;
                Enumerable.Reverse(target.Split('/')).ToList().ForEach(ahead.Push);
            }
            else
            {
                done = next;
            }
        }

        return done;
    }
}
