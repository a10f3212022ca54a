using Storage.Files;
using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>Carries calls from an <see cref="NfsFront"/> to the server of one share, wherever that runs. It leads to
/// one server only, and ends when the share changes hands. Used on the front's loop.</summary>
public interface IShareLink
{
    /// <summary>Completes when the link has reached a server, or has ended.</summary>
    Task Reached { get; }

    /// <summary>Whether it has not ended.</summary>
    bool IsOpen { get; }

    /// <summary>Sends a call, after <see cref="Reached"/>.</summary>
    /// <param name="call">The call, which the caller keeps until the task has ended.</param>
    /// <param name="reply">Is empty, and takes the whole reply.</param>
    /// <exception cref="ShareStoppedException">The link has ended, and the outcome is unknown.</exception>
    ValueTask CallAsync(BufferSegment call, XdrWriter reply);

    /// <summary>Ends the link.</summary>
    void Close();
}
