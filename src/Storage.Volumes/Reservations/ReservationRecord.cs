using System.Collections.Immutable;
using System.Text;
using System.Text.Unicode;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The stored form of a <see cref="ReservationState"/>: attribute <c>reservations</c> of the volume's header, which is
/// missing until a host first uses reservations.
/// <code>
/// version u8, revision u64, generation u32, persists u8
/// count i32, and per registration: nexus, key u64
/// type u8, the holder's index among the registrations i32 (-1 for none or all)
/// has a RESERVE(6) u8, and if so: nexus, lock owner u64, session u64
/// count i32, and per notice: revision u64, kind u8, aborts u8, the host's hash u64, portal u16
///
/// nexus: host (length-prefixed UTF-8), portal u16
/// </code>
/// </summary>
public static class ReservationRecord
{
    internal const string Attribute = "reservations";
    private const byte FormatVersion = 1;
    private const int SmallestRegistration = 15;
    private const int NoticeBytes = 20;

    /// <summary>Packs a state. The state that was never changed is packed as no bytes.</summary>
    public static byte[] Encode(ReservationState state)
    {
        if (state.Revision == 0)
        {
            return [];
        }

        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(state.Revision);
        writer.WriteUInt32(state.Generation);
        writer.WriteBoolean(state.Persists);
        writer.WriteInt32(state.Registrations.Length);
        foreach (Registration registration in state.Registrations)
        {
            Write(writer, registration.Nexus);
            writer.WriteUInt64(registration.Key);
        }

        writer.WriteByte((byte)state.Type);
        writer.WriteInt32(state.Holder is { } holder ? state.Registrations.IndexOf(state.Find(holder)!.Value) : -1);
        writer.WriteBoolean(state.UnitHolder is not null);
        if (state.UnitHolder is { } unit)
        {
            Write(writer, unit.Nexus);
            writer.WriteUInt64(unit.LockOwner);
            writer.WriteUInt64(unit.Session);
        }

        writer.WriteInt32(state.Notices.Length);
        foreach (PostedNotice posted in state.Notices)
        {
            writer.WriteUInt64(posted.Revision);
            writer.WriteByte((byte)posted.Notice);
            writer.WriteBoolean(posted.Aborts);
            writer.WriteUInt64(posted.HostHash);
            writer.WriteUInt16(posted.Port);
        }

        return writer.ToArray();
    }

    /// <summary>Reads a state. Packing the result gives the same bytes again, which guarded writes rely on.</summary>
    /// <param name="packed">The attribute's value; empty if it is missing.</param>
    /// <exception cref="MalformedDataException">It is damaged, or of a later version.</exception>
    public static ReservationState Decode(ReadOnlySpan<byte> packed)
    {
        if (packed.IsEmpty)
        {
            return ReservationState.None;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, "record of reservations");
        var state = new ReservationState
        {
            Revision = reader.ReadUInt64(),
            Generation = reader.ReadUInt32(),
            Persists = reader.ReadBoolean(),
            Registrations = ReadRegistrations(ref reader),
            Type = (ReservationType)reader.ReadByte(),
        };
        int holder = reader.ReadInt32();
        Expect(state.Revision is > 0 and < long.MaxValue, "an impossible revision");
        Expect(Enum.IsDefined(state.Type), "an unknown type");
        Expect(
            state.Type == ReservationType.None ? holder == -1
                : state.IsHeldByAll ? holder == -1 && !state.Registrations.IsEmpty
                : (uint)holder < state.Registrations.Length,
            "a holder that does not fit its type"
        );
        state = state with
        {
            Holder = holder < 0 ? null : state.Registrations[holder].Nexus,
            UnitHolder = reader.ReadBoolean()
                ? new UnitReservation(ReadNexus(ref reader), reader.ReadUInt64(), reader.ReadUInt64())
                : null,
            Notices = ReadNotices(ref reader, state.Revision),
        };
        reader.ExpectEnd();
        Expect(state.UnitHolder is null || state.Registrations.IsEmpty, "both kinds of reservation");
        return state;
    }

    private static ImmutableArray<Registration> ReadRegistrations(ref WireReader reader)
    {
        int count = reader.ReadCount(SmallestRegistration);
        Expect(count <= ReservationState.MostRegistrations, "too many registrations");
        var all = ImmutableArray.CreateBuilder<Registration>(count);
        while (all.Count < count)
        {
            var next = new Registration(ReadNexus(ref reader), reader.ReadUInt64());
            Expect(next.Key != 0, "the key 0");
            Expect(!all.Any(other => other.Nexus.Overlaps(next.Nexus)), "a host that is registered twice");
            all.Add(next);
        }

        return all.MoveToImmutable();
    }

    private static ImmutableArray<PostedNotice> ReadNotices(ref WireReader reader, ulong revision)
    {
        int count = reader.ReadCount(NoticeBytes);
        Expect(count <= ReservationState.MostNotices, "too many notices");
        var all = ImmutableArray.CreateBuilder<PostedNotice>(count);
        while (all.Count < count)
        {
            var next = new PostedNotice(
                reader.ReadUInt64(),
                (ReservationNotice)reader.ReadByte(),
                reader.ReadBoolean(),
                reader.ReadUInt64(),
                reader.ReadUInt16()
            );
            Expect(next.Revision <= revision && Enum.IsDefined(next.Notice), "an impossible notice");
            all.Add(next);
        }

        return all.MoveToImmutable();
    }

    private static Nexus ReadNexus(ref WireReader reader)
    {
        ReadOnlySpan<byte> host = reader.ReadBytes();
        Expect(host.Length is > 0 and <= Nexus.LongestHost && Utf8.IsValid(host), "an impossible name of a host");
        return new Nexus(Encoding.UTF8.GetString(host), reader.ReadUInt16());
    }

    private static void Write(WireWriter writer, Nexus nexus)
    {
        writer.WriteString(nexus.Host);
        writer.WriteUInt16(nexus.Port);
    }

    private static void Expect(bool isSound, string fault)
    {
        if (!isSound)
        {
            throw new MalformedDataException($"the record of reservations has {fault}");
        }
    }
}
