namespace Storage.ObjectStore.Disk;

/// <summary>
/// Lets a full cache replace lines only as far as that has paid. A replacement costs one read of the disk. Each later
/// read of the line that came earns one, and each read of the line that left costs one. Under uniform load these two
/// cancel out, however hot some lines look by chance, and only a small allowance for trying remains.
/// </summary>
/// <param name="slots">The size of the cache.</param>
internal sealed class ReplacementCredit(int slots)
{
    private const int MissesPerTrial = 128;
    private const int Limit = 256 * MissesPerTrial;
    private const int SlotsPerRemembered = 8;

    // Numbers of lines plus one. A newer line overwrites an older one, equally often in both tables.
    private readonly uint[] _came = new uint[(slots / SlotsPerRemembered) + 1];
    private readonly uint[] _left = new uint[(slots / SlotsPerRemembered) + 1];
    private int _credit; // in 128ths of a read of the disk

    public long MemoryBytes => 2L * _came.Length * sizeof(uint);

    public bool AllowsReplacement => _credit >= MissesPerTrial;

    public void OnRead(uint line)
    {
        int at = PlaceOf(line);
        Add((_came[at] == line + 1 ? MissesPerTrial : 0) - (_left[at] == line + 1 ? MissesPerTrial : 0));
    }

    public void OnMiss() => Add(1);

    public void OnReplaced(uint left, uint came)
    {
        (_left[PlaceOf(left)], _came[PlaceOf(came)]) = (left + 1, came + 1);
        Add(-MissesPerTrial);
    }

    private void Add(int amount) => _credit = Math.Clamp(_credit + amount, -Limit, Limit);

    private int PlaceOf(uint line) => (int)(CacheLine.Hash(line) % (uint)_came.Length);
}
