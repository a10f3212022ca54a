namespace Storage.Nfs;

/// <summary>Names an open or a lock owner's locks (RFC 8881, section 8.2).</summary>
/// <param name="Sequence">Counts the state's changes from 1. A client may send 0 for the newest.</param>
/// <param name="Server">Differs for each server of the share.</param>
/// <param name="Number">Counts that server's states.</param>
public readonly record struct StateId(uint Sequence, uint Server, ulong Number)
{
    /// <summary>Stands for the state that an earlier operation of the same call has returned.</summary>
    public static StateId Current => new(1, 0, 0);

    /// <summary>Names no state.</summary>
    public static StateId Invalid => new(uint.MaxValue, 0, 0);

    /// <summary>Whether it is one of the two ids for reads and writes without an open.</summary>
    public bool IsAnonymous => this == default || this == new StateId(uint.MaxValue, uint.MaxValue, ulong.MaxValue);

    /// <summary>Reads stateid4.</summary>
    public static StateId Read(XdrReader from) => new(from.ReadUInt32(), from.ReadUInt32(), from.ReadUInt64());

    /// <summary>Writes stateid4.</summary>
    public XdrWriter Write(XdrWriter to) => to.Write(Sequence).Write(Server).WriteHyper(Number);
}
