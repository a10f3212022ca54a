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
/// <param name="Name">The node or initiator, as <see cref="NodeNames.Parse"/> returns it.</param>
/// <param name="State">Where the attachment stands.</param>
/// <param name="IsReadOnly">Its clients may only read.</param>
/// <param name="SinceUnixMilliseconds">When it came into this state.</param>
public sealed record VolumeAttachment(string Name, AttachmentState State, bool IsReadOnly, long SinceUnixMilliseconds)
{
    /// <summary>Whether this is its name. <see cref="VolumeAttachments.Resolve"/> also tries the domain.</summary>
    internal bool HasName(string name) => NodeNames.AreEqual(Name, name);

    /// <summary>Whether one of a client's names is the attachment's.</summary>
    public bool Matches(IReadOnlyList<string> names) => NodeNames.IsOf(Name, names);
}
