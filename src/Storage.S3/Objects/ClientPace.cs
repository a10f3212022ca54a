namespace Storage.S3.Objects;

/// <summary>Keeps the pieces of one request so small that its client gets through them in time. A client is taken for
/// quick until it has had to let go of a piece.</summary>
internal sealed class ClientPace(MemoryBudget memory)
{
    private int _limit = int.MaxValue;

    /// <summary>How many of so many bytes to ask memory for.</summary>
    internal int PieceOf(int bytes) => bytes > _limit && memory.IsShort ? _limit : bytes;

    /// <summary>Notes how the client has dealt with a piece.</summary>
    /// <param name="since">The <see cref="MemoryBudget.Now"/> at which the client's part began.</param>
    /// <param name="isWhole">False if the request had to let go of the piece.</param>
    internal void OnPiece(long since, bool isWhole) =>
        _limit =
            !isWhole ? MemoryBudget.SmallPiece
            : memory.WasQuick(since) ? (int)Math.Min(2L * _limit, int.MaxValue)
            : _limit;
}
