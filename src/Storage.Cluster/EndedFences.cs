namespace Storage.Cluster;

/// <summary>
/// What a map remembers of the entries that have left its blocklist. A machine can be paused for longer than any fence
/// lasts. So OSDs send back what was sent by a map from before a fence's end, and the client finds out from the newer
/// maps whether that fence was its own. Below <see cref="FormatLevel.EndedFences"/> nothing is remembered.
/// </summary>
/// <param name="Last">The newest epoch in which a fence has ended; none if no fence has.</param>
/// <param name="Count">How many have ended in all. It wraps around.</param>
public readonly record struct EndedFences(Epoch Last, uint Count)
{
    internal EndedFences After(int ended, Epoch epoch) =>
        ended == 0 ? this : new(epoch, unchecked(Count + (uint)ended));
}
