using System.Net;
using Storage.Block;

namespace Storage.Volumes;

/// <summary>Where an attachment stands. The numbers are stored.</summary>
public enum AttachmentState : byte
{
    /// <summary>Clients with the attachment's name may open the volume.</summary>
    Attached = 1,

    /// <summary>A forced detach has begun. No client with the name is let in any more, but those that have the volume
    /// open may not be fenced yet.</summary>
    Detaching = 2,

    /// <summary>A forced detach is complete. The record stays, so that the node is refused when it returns.</summary>
    Fenced = 3,
}

/// <summary>A node or an initiator to which a volume is attached, or from which it was detached by force.</summary>
/// <param name="Name">The node or initiator, as <see cref="ParseName"/> returns it.</param>
/// <param name="State">Where the attachment stands.</param>
/// <param name="IsReadOnly">Its clients may only read.</param>
/// <param name="SinceUnixMilliseconds">When it came into this state.</param>
public sealed record VolumeAttachment(string Name, AttachmentState State, bool IsReadOnly, long SinceUnixMilliseconds)
{
    /// <summary>The most characters of a name: those of a host name in DNS.</summary>
    internal const int LongestName = 253;

    /// <summary>Checks a name that an operator has given, and writes an IPv6 address in its shortest form.</summary>
    /// <exception cref="VolumeException">The name is empty, too long, or has other characters than letters, digits and
    /// <c>. _ : @ -</c>.</exception>
    public static string ParseName(string text)
    {
        if (text.Length is 0 or > LongestName || !text.All(c => char.IsAsciiLetterOrDigit(c) || "._:@-".Contains(c)))
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"the name of a node or initiator has 1 to {LongestName} letters, digits and '._:@-': give a host "
                    + "name, an IP address or the name of an identity"
            );
        }

        return text.Contains(':') && IPAddress.TryParse(text, out IPAddress? address) ? NameOf(address) : text;
    }

    /// <summary>The name under which a client with this address matches attachments.</summary>
    public static string NameOf(IPAddress address) =>
        (address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : new IPAddress(address.GetAddressBytes())).ToString();

    /// <summary>Whether this is its name. Case does not matter, as in host names.</summary>
    internal bool HasName(string name) => string.Equals(Name, name, StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether one of a client's names is the attachment's.</summary>
    public bool Matches(IReadOnlyList<string> names) => names.Any(HasName);
}
