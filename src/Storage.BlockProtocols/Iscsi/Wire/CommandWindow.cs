namespace Storage.Iscsi;

/// <summary>The command numbers that a session may use (RFC 7143 §4.2.2.1). The window moves on when a command ends,
/// and it moves back only when a request is rejected.</summary>
/// <param name="width">The most commands that may be outstanding.</param>
internal sealed class CommandWindow(int width)
{
    private readonly HashSet<uint> _skipped = []; // all in the window

    /// <summary>ExpCmdSN.</summary>
    public uint Expected { get; set; }

    /// <summary>MaxCmdSN.</summary>
    public uint Highest => Expected + (uint)(width - Outstanding) - 1;

    /// <summary>The numbered SCSI commands that have not ended.</summary>
    public int Outstanding { get; set; }

    /// <summary>Takes the number of a request that is not immediate.</summary>
    /// <returns>False if it is outside the window. Such a request is ignored without an answer.</returns>
    /// <exception cref="IscsiProtocolException">A number was skipped. With one connection it can never
    /// come.</exception>
    public bool TryTake(uint number)
    {
        if (!Contains(number))
        {
            return false;
        }

        if (number != Expected)
        {
            throw new IscsiProtocolException($"a command has the number {number} where {Expected} is due");
        }

        MoveOn();
        return true;
    }

    /// <summary>Undoes the last <see cref="TryTake"/>. A rejected request does not count as received, and its host
    /// uses the number again or aborts it (RFC 7143 §7.3).</summary>
    public void GiveBack(uint number)
    {
        while (--Expected != number)
        {
            _skipped.Add(Expected);
        }
    }

    /// <summary>Counts a command as received that its host aborts before it has arrived (RFC 7143 §11.6.1). It is not
    /// waited for, and is ignored if it comes.</summary>
    /// <param name="number">The abort's RefCmdSN.</param>
    /// <param name="before">The abort's own CmdSN.</param>
    /// <returns>False if no such command can still come.</returns>
    public bool TrySkip(uint number, uint before)
    {
        if (!Contains(number) || (int)(before - number) <= 0)
        {
            return false;
        }

        if (number == Expected)
        {
            MoveOn();
        }
        else
        {
            _skipped.Add(number);
        }

        return true;
    }

    private bool Contains(uint number) => number - Expected < (uint)(width - Outstanding);

    private void MoveOn()
    {
        do
        {
            Expected++;
        } while (_skipped.Remove(Expected));
    }
}
