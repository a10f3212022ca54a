using System.Runtime.InteropServices;

namespace Storage.Reactor.Native;

/// <summary>The users of this machine, as its name service (nsswitch.conf) knows them. A question blocks for as long as
/// a directory behind that service takes. For any thread.</summary>
public static unsafe partial class LocalUsers
{
    private const int MostGroups = 65_536; // NGROUPS_MAX
    private const int LongestEntry = 64 << 10;

    /// <summary>The id of the user that this process runs as.</summary>
    public static uint Own => Libc.EffectiveUser();

    /// <summary>A user's name; null if the service has none or fails, as in a container without /etc/passwd. There
    /// <see cref="Environment.UserName"/> throws.</summary>
    public static string? FindName(uint user)
    {
        fixed (byte* texts = new byte[LongestEntry])
        {
            UserEntry entry;
            UserEntry* found = null;
            _ = FindUser(user, &entry, texts, LongestEntry, &found);
            return found is null ? null : Marshal.PtrToStringUTF8(entry.Name);
        }
    }

    /// <summary>The ids of a user's groups, as <c>id -G</c> tells them; none if the user is unknown.</summary>
    /// <exception cref="IOException">The name service has failed.</exception>
    public static uint[] GroupsOf(uint user)
    {
        const int NoEntry = 2,
            NoSuchProcess = 3; // ENOENT and ESRCH, by which some sources say that they do not know the user
        fixed (byte* texts = new byte[LongestEntry])
        {
            UserEntry entry;
            UserEntry* found = null;
            int error = FindUser(user, &entry, texts, LongestEntry, &found);
            if (found is null)
            {
                return error is 0 or NoEntry or NoSuchProcess
                    ? []
                    : throw new IOException(Marshal.GetPInvokeErrorMessage(error));
            }

            // A list that is too short is told the length that it needs.
            for (int room = 256, count = room; room <= MostGroups; room = count = Math.Max(count, room + 1))
            {
                uint[] groups = new uint[room];
                if (ListGroups(entry.Name, entry.Group, groups, ref count) >= 0)
                {
                    return groups[..count];
                }
            }

            throw new IOException($"a user has more than {MostGroups} groups");
        }
    }

    [LibraryImport("libc", EntryPoint = "getpwuid_r")]
    private static partial int FindUser(uint user, UserEntry* entry, byte* texts, nuint room, UserEntry** found);

    [LibraryImport("libc", EntryPoint = "getgrouplist")]
    private static partial int ListGroups(nint name, uint group, Span<uint> groups, ref int count);

    /// <summary>A struct passwd.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct UserEntry(
        nint Name,
        nint Password,
        uint User,
        uint Group,
        nint Comment,
        nint Home,
        nint Shell
    );
}
