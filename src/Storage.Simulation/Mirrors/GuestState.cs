namespace Storage.Simulation.Mirrors;

/// <summary>What a guest's volumes held between two writes: a number for each block. The states are a tree, which forks
/// where two sites were primary.</summary>
internal sealed class GuestState(GuestState? before, long[] blocks)
{
    public GuestState? Before => before;

    public long[] Blocks => blocks;

    public static string KeyOf(long[] blocks) => string.Join(' ', blocks);

    /// <summary>Whether it is the other one, or came of it.</summary>
    public bool Includes(GuestState other)
    {
        GuestState? at = this;
        while (at is not null && at != other)
        {
            at = at.Before;
        }

        return at is not null;
    }

    public override string ToString() => $"the state after write {blocks.Max()}";
}
