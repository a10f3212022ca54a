namespace Storage.Messaging.Links;

/// <summary>A fault of a link, as messages over TCP feel it; for the simulator and for injected faults.</summary>
/// <param name="LossPercent">The share of packets that are lost, 0 to 90.</param>
/// <param name="DropsLargeFrames">Whether messages that fill a frame never arrive.</param>
public sealed record LinkDefect(int LossPercent, bool DropsLargeFrames)
{
    private const int FrameBytes = 1400;

    private static readonly TimeSpan s_firstRepeat = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_longestStall = TimeSpan.FromSeconds(10);

    /// <summary>Whether a message stops its connection for as long as the defect lasts.</summary>
    public bool Blocks(long bytes) => DropsLargeFrames && bytes >= FrameBytes;

    /// <summary>Draws how long a message is late. TCP repeats most lost packets at once, but waits for a timer if one
    /// of the last two is lost, and twice as long each time that it is lost again.</summary>
    public TimeSpan DrawStall(long bytes, Random random)
    {
        TimeSpan stall = TimeSpan.Zero;
        for (
            bool isLost = IsLost() || (bytes >= FrameBytes && IsLost());
            isLost && stall < s_longestStall;
            isLost = IsLost()
        )
        {
            stall = (stall * 2) + s_firstRepeat;
        }

        return stall;

        bool IsLost() => random.Next(100) < LossPercent;
    }

    /// <inheritdoc/>
    public override string ToString() => DropsLargeFrames ? "drops large frames" : $"loses {LossPercent}% of packets";
}
