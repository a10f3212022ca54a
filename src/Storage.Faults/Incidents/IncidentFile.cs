using System.IO.Compression;
using Google.Protobuf;
using Google.Protobuf.Collections;
using Storage.Coding;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Wire;

namespace Storage.Faults.Incidents;

/// <summary>
/// An incident as a file: the magic <c>STORINCI</c>, a version byte, and parts. A part is its length (u32), its CRC-32C
/// (u32), and a message of <c>incident.proto</c> under DEFLATE. The first part is the header; each other one is a
/// daemon's. The file may come from anybody, so the reader limits every size.
/// </summary>
public static class IncidentFile
{
    /// <summary>The most bytes of all parts together, packed or unpacked.</summary>
    public const int MostBytes = 128 << 20;

    /// <summary>The most bytes of one unpacked part.</summary>
    public const int LongestPart = 8 << 20;

    /// <summary>The most daemons in a file.</summary>
    public const int MostDaemons = 20_000;

    // In memory a line takes about this much more than in the file.
    private const int LineOverhead = 64;
    private const int MostProblems = 16;
    private const int LongestName = 200;
    private const byte FormatVersion = 1;

    private static ReadOnlySpan<byte> Magic => "STORINCI"u8;

    /// <summary>The bytes of an incident's file.</summary>
    public static byte[] Encode(Incident incident)
    {
        var file = new WireWriter();
        file.WriteRaw(Magic);
        file.WriteByte(FormatVersion);
        foreach (IMessage part in incident.Daemons.Prepend<IMessage>(incident.Header))
        {
            using var packed = new MemoryStream();
            using (var packer = new DeflateStream(packed, CompressionLevel.Fastest, leaveOpen: true))
            {
                part.WriteTo(packer);
            }

            byte[] bytes = packed.ToArray();
            file.WriteInt32(bytes.Length);
            file.WriteUInt32(Crc32C.Compute(bytes));
            file.WriteRaw(bytes);
        }

        return file.ToArray();
    }

    /// <summary>Reads a file.</summary>
    /// <exception cref="OperatorException">It is no incident, or its header is damaged.</exception>
    /// <exception cref="IOException">It cannot be read, or is too large.</exception>
    public static Incident Load(string path) => Decode(UserText.ReadFileOrInput(path, MostBytes + LongestPart), path);

    /// <summary>Reads a file as far as it is whole. Daemons whose parts are lost are listed as missing.</summary>
    /// <param name="file">Its bytes.</param>
    /// <param name="name">What errors call it.</param>
    /// <exception cref="OperatorException">It is no incident, or its header is damaged.</exception>
    public static Incident Decode(ReadOnlySpan<byte> file, string name)
    {
        if (file.Length <= Magic.Length || !file.StartsWith(Magic))
        {
            throw new OperatorException($"{name} is no file of 'storage incident save'.");
        }

        if (file[Magic.Length] != FormatVersion)
        {
            throw new OperatorException(
                $"{name} has version {file[Magic.Length]}, and this program reads version {FormatVersion}: use the "
                    + "release that has saved it."
            );
        }

        var reader = new WireReader(file[(Magic.Length + 1)..]);
        var buffer = new byte[LongestPart + 1];
        long room = MostBytes;
        IncidentHeader header =
            ReadPart(ref reader, IncidentHeader.Parser, buffer, ref room) is { } read && IsSound(read)
                ? read
                : throw new OperatorException($"the beginning of {name} is damaged or cut off: copy the file again.");
        List<DaemonEvidence> daemons = [];
        foreach (string expected in header.Daemons)
        {
            DaemonEvidence? daemon = room > 0 ? ReadPart(ref reader, DaemonEvidence.Parser, buffer, ref room) : null;
            room -= (daemon?.Log.Count ?? 0) * (long)LineOverhead;
            if (daemon is not null && daemon.Name == expected && IsSound(daemon) && room >= 0)
            {
                daemons.Add(daemon);
            }
            else
            {
                header.Missing.Add($"{expected}: its part of the file is damaged, cut off or too large");
            }
        }

        return new Incident(header, daemons);
    }

    /// <summary>How much of <see cref="MostBytes"/> a daemon's part takes.</summary>
    internal static long SizeOf(DaemonEvidence daemon) =>
        daemon.CalculateSize() + (daemon.Log.Count * (long)LineOverhead);

    /// <summary>Whether all counts and times of a daemon's part are within their ranges.</summary>
    internal static bool IsSound(DaemonEvidence daemon) =>
        IsName(daemon.Name)
        && daemon.Host.Length <= LongestName
        && daemon.Problems.Count <= MostProblems
        && daemon.ClockAheadUs != long.MinValue
        && FlightRecord.IsTime(Math.Abs(daemon.ClockAheadUs))
        && IsSound(daemon.Log);

    internal static bool IsName(string name) => name.Length is > 0 and <= LongestName && !name.Any(char.IsControl);

    private static bool IsSound(IncidentHeader header) =>
        FlightRecord.IsTime(header.SavedUnixUs)
        && FlightRecord.IsTime(header.SinceUnixUs)
        && header.Daemons.Count <= MostDaemons
        && header.Daemons.All(IsName)
        && header.Daemons.Distinct().Count() == header.Daemons.Count
        && header.Missing.Count + header.Health.Count <= 2 * MostDaemons
        && (header.Map is not { } map || map.Osds.Count + map.Pools.Count + map.Monitors.Count <= 5 * MostDaemons)
        && IsSound(header.ClusterLog);

    private static bool IsSound(RepeatedField<LogLine> log) =>
        log.Count <= LogExcerpt.MostLines && log.All(line => FlightRecord.IsTime(line.UnixUs));

    private static T? ReadPart<T>(ref WireReader reader, MessageParser<T> parser, byte[] buffer, ref long room)
        where T : class, IMessage<T>
    {
        try
        {
            int length = reader.ReadInt32();
            uint checksum = reader.ReadUInt32();
            ReadOnlySpan<byte> packed = reader.ReadRaw(length);
            if (Crc32C.Compute(packed) != checksum)
            {
                return null;
            }

            // A part that fails to unpack is charged in full, or a file of such parts could take any time.
            room -= buffer.Length;
            using var unpacker = new DeflateStream(new MemoryStream(packed.ToArray()), CompressionMode.Decompress);
            int unpacked = unpacker.ReadAtLeast(buffer, buffer.Length, throwOnEndOfStream: false);
            room += buffer.Length - unpacked;
            return unpacked > LongestPart ? null : parser.ParseFrom(buffer, 0, unpacked);
        }
        catch (Exception e) when (e is MalformedDataException or InvalidDataException or InvalidProtocolBufferException)
        {
            return null; // the caller tells what is lost
        }
    }
}
