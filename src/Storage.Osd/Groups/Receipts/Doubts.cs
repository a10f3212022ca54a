using Storage.Wire;

namespace Storage.Osd;

/// <summary>Objects that were copied, or found unequal, and not compared since; known by their places in the order of
/// objects.</summary>
internal sealed class Doubts
{
    private const int MostPlaces = 4096;

    private SortedSet<uint>? _places = []; // null: any object

    /// <summary><see cref="ReceiptCause.Scrub"/> if there are none.</summary>
    public ReceiptCause Cause { get; private set; }

    public bool AreAny => Cause != ReceiptCause.Scrub;

    /// <summary>Grows with each <see cref="Add"/>, so that a comparison knows whether one came while it ran.</summary>
    public long Changes { get; private set; }

    /// <summary>In ascending order; null if any object is in doubt.</summary>
    public IReadOnlyCollection<uint>? Places => _places;

    /// <summary>Doubts one place, or with null all.</summary>
    public void Add(uint? place, ReceiptCause cause)
    {
        Changes++;
        Include(place, cause);
    }

    /// <summary>Adds another set's places, without a change of <see cref="Changes"/>.</summary>
    public void Include(Doubts other)
    {
        foreach (uint? place in other._places?.Cast<uint?>() ?? [null])
        {
            Include(place, other.Cause);
        }
    }

    /// <summary>Doubts one place, or with null all, without a change of <see cref="Changes"/>.</summary>
    public void Include(uint? place, ReceiptCause cause)
    {
        Cause =
            Cause is ReceiptCause.Scrub or ReceiptCause.Move || (cause > Cause && cause != ReceiptCause.Move)
                ? cause
                : Cause;
        if (place is { } one && _places is { Count: < MostPlaces })
        {
            _places.Add(one);
        }
        else
        {
            _places = null;
        }
    }

    public void Clear() => (Cause, _places) = (ReceiptCause.Scrub, []);

    public void Encode(WireWriter writer)
    {
        writer.WriteByte((byte)Cause);
        writer.WriteInt32(_places?.Count ?? 0);
        foreach (uint place in _places ?? [])
        {
            writer.WriteUInt32(place);
        }
    }

    /// <summary>Adds another member's.</summary>
    public void Merge(ref WireReader reader)
    {
        var cause = (ReceiptCause)reader.ReadByte();
        int count = reader.ReadCount(sizeof(uint));
        if (count == 0 && cause != ReceiptCause.Scrub)
        {
            Add(null, cause);
        }

        for (; count > 0; count--)
        {
            Add(reader.ReadUInt32(), cause);
        }
    }
}
