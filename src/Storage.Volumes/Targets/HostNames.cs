using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Volumes;

/// <summary>The names of iSCSI initiators (RFC 7143 §4.2.7) and of NVMe hosts (NVMe Base Specification, "NVMe Qualified
/// Names").</summary>
public static partial class HostNames
{
    /// <summary>The most bytes of a name in UTF-8, in both protocols.</summary>
    public const int LongestBytes = 223;

    /// <summary>The form in which names are stored and compared: iSCSI's in lower case, NQNs as they are.</summary>
    public static string Fold(TargetProtocol protocol, string name) =>
        protocol == TargetProtocol.Iscsi ? name.ToLowerInvariant() : name;

    /// <summary>Whether a host may be allowed under this name, which is folded already.</summary>
    public static bool IsValid(TargetProtocol protocol, string name) =>
        Encoding.UTF8.GetByteCount(name) <= LongestBytes
        && (protocol == TargetProtocol.Iscsi ? IscsiName() : NvmeName()).IsMatch(name);

    /// <summary>Whether one of a client's names is that of an iSCSI or NVMe host.</summary>
    public static bool IsOfHost(string name) =>
        IsValid(TargetProtocol.Iscsi, name) || IsValid(TargetProtocol.Nvme, name);

    /// <summary>Checks a name that a user has given, and folds it.</summary>
    /// <exception cref="Block.VolumeException">It is no name of this protocol.</exception>
    public static string Parse(TargetProtocol protocol, string text)
    {
        string name = Fold(protocol, text);
        if (IsValid(protocol, name))
        {
            return name;
        }

        string shown = string.Concat(text.Take(LongestBytes).Select(c => char.IsControl(c) ? '?' : c));
        throw new Block.VolumeException(
            Block.VolumeProblem.Invalid,
            protocol == TargetProtocol.Iscsi
                ? $"'{shown}' is not an iSCSI name: write iqn.YYYY-MM.DOMAIN[:NAME], eui. with 16 hexadecimal digits, "
                    + $"or naa. with 16 or 32, in at most {LongestBytes} bytes. Linux has its name in "
                    + "/etc/iscsi/initiatorname.iscsi"
                : $"'{shown}' is not an NQN: write nqn.YYYY-MM.DOMAIN[:NAME], without spaces and in at most "
                    + $"{LongestBytes} bytes. Linux shows its name with 'nvme show-hostnqn'"
        );
    }

    /// <summary>The same for a host that is to be allowed. An NQN may have a comma, but whoever types one means a list.
    /// Older releases took such names, so <see cref="Parse"/> lets them be removed.</summary>
    /// <exception cref="Block.VolumeException">It is no name of this protocol, or has a comma.</exception>
    public static string ParseNew(TargetProtocol protocol, string text) =>
        text.Contains(',')
            ? throw new Block.VolumeException(
                Block.VolumeProblem.Invalid,
                "the name of a host has no comma: give --host once for each host"
            )
            : Parse(protocol, text);

    /// <summary>A short stand-in for a name, which headers store.</summary>
    internal static ulong HashOf(string name) =>
        BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(name)));

    // The RFC has no underscore, but Windows and QEMU put the machine's name into theirs as it is.
    [GeneratedRegex(
        @"^(iqn\.[0-9]{4}-[0-9]{2}\.[\p{L}\p{N}][\p{L}\p{M}\p{N}._:-]*|eui\.[0-9a-f]{16}|naa\.([0-9a-f]{16}){1,2})\z"
    )]
    private static partial Regex IscsiName();

    // The specification allows any UTF-8 behind the domain. Control characters and spaces would garble logs.
    [GeneratedRegex(@"^nqn\.[0-9]{4}-[0-9]{2}[.:][^\p{C}\p{Z}]+\z")]
    private static partial Regex NvmeName();
}
