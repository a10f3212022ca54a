using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Storage.Luks;

/// <summary>
/// The header of a LUKS2 container: how its data is encrypted, and the slots that hold the data's key, each behind a
/// passphrase. It does no I/O: who changes it gets the writes to carry out, in their order, each of which has to be
/// whole or not done at all. Immutable.
/// </summary>
/// <remarks>
/// Two copies of a binary part of 4 KiB with the JSON behind it; then the slots' areas; then the data. All numbers of
/// the binary part are big-endian: magic 6 bytes, version u16, length of the copy u64, sequence u64, label 48, name of
/// the checksum 32, salt 64, UUID 40, subsystem 48, offset of the copy u64, 184 unused, checksum 64 of the copy with
/// this field zeroed.
/// </remarks>
public sealed class LuksHeader
{
    /// <summary>Bytes in front of the data of containers that are made here, as cryptsetup leaves.</summary>
    public const int DefaultDataOffset = 16 << 20;

    /// <summary>Bytes that have to be read to open any container: what stands in front of its data.</summary>
    public const int LongestArea = DefaultDataOffset;

    /// <summary>Bytes of the data's key.</summary>
    public const int KeyLength = 64;

    /// <summary>The only cipher that is supported, for data and for slots.</summary>
    public const string Cipher = "aes-xts-plain64";

    /// <summary>The largest sector; it is a multiple of every other one.</summary>
    public const int LargestSector = 4096;

    /// <summary>Slots are numbered from 0 to one less than this.</summary>
    public const int MostSlots = 32;

    /// <summary>The usual length of each of the header's two copies, and the least one.</summary>
    public const int CopyLength = 16 << 10;
    private const int BinaryLength = 4096;
    private const int ChecksumAt = 448;
    private const int ChecksumLength = 64;
    private const int SmallestSector = 512;
    private const int SlotAlignment = 4096;
    private const int ShortestDigest = 16;
    private const int DigestIterations = 100_000;

    // Where the second copy may be, if the first is damaged.
    private static readonly int[] s_copies = [.. Enumerable.Range(0, 9).Select(i => CopyLength << i)];
    private static readonly JsonDocumentOptions s_strict = new() { AllowDuplicateProperties = false, MaxDepth = 32 };
    private static readonly JsonSerializerOptions s_plain = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly JsonObject _json;
    private readonly ulong _sequence;
    private readonly int _copyLength;
    private readonly string _uuid;
    private readonly byte[] _names; // label and subsystem, kept as they are

    private LuksHeader(JsonObject json, ulong sequence, int copyLength, string uuid, byte[] names)
    {
        // As it is read: values that were put in by hand answer to their own type only.
        _json = json = (JsonObject)JsonNode.Parse(json.ToJsonString())!;
        _sequence = sequence;
        _copyLength = copyLength;
        _uuid = uuid;
        _names = names;
        JsonObject segment = LuksJson.Entries(LuksJson.Part(json, "segments"), "0");
        string cipher = LuksJson.Text(segment, "encryption");
        if (LuksJson.Text(segment, "type") != "crypt" || cipher != Cipher || segment.ContainsKey("integrity"))
        {
            throw new LuksException($"the data is encrypted with '{cipher}'; only {Cipher} is supported");
        }

        if (LuksJson.Entries(json, "config").ContainsKey("requirements"))
        {
            throw new LuksException("it is being encrypted anew, or asks for other things that are not supported");
        }

        DataOffset = LuksJson.Long(segment, "offset");
        FirstNumber = (ulong)LuksJson.Long(segment, "iv_tweak");
        SectorSize = LuksJson.Number(segment, "sector_size", SmallestSector, LargestSector);
        if (!int.IsPow2(SectorSize) || DataOffset % SectorSize != 0)
        {
            throw new LuksException($"sectors of {SectorSize} bytes from {DataOffset} on make no sense");
        }
    }

    /// <summary>Where the data begins.</summary>
    public long DataOffset { get; }

    /// <summary>Bytes that are encrypted as one.</summary>
    public int SectorSize { get; }

    /// <summary>The number of the data's first sector; they count in steps of 512 bytes.</summary>
    public ulong FirstNumber { get; }

    /// <summary>Slots in use.</summary>
    public IReadOnlyList<int> Slots =>
        [.. LuksJson.Entries(_json, "keyslots").Select(slot => NumberOf(slot.Key)).Order()];

    /// <summary>The bytes without which no passphrase opens the container: both headers and each slot, ascending.
    /// </summary>
    /// <exception cref="LuksException">A slot lies outside the room for slots.</exception>
    public IReadOnlyList<(long From, long To)> RangesInUse => [(0, 2L * _copyLength), .. Slots.Select(AreaOf).Order()];

    // The slots that hold the data's key. An unbound slot (luksAddKey --unbound) holds another key.
    private IEnumerable<int> DataSlots =>
        Slots
            .Intersect(LuksJson.Texts(DigestOf(_json), "keyslots").Select(NumberOf))
            .Where(slot => LuksJson.Text(EntryOf(slot), "type") == "luks2");

    // Where the slots' areas may lie.
    private (long From, long To) SlotRoom
    {
        get
        {
            long from = 2L * _copyLength;
            long length = LuksJson.Long(LuksJson.Part(_json, "config"), "keyslots_size");
            return (from, from + Math.Min(length, Math.Min(DataOffset, LongestArea) - from));
        }
    }

    /// <summary>Draws a key for the data of a new container.</summary>
    public static byte[] NewKey() => RandomNumberGenerator.GetBytes(KeyLength);

    /// <summary>Makes a container without data.</summary>
    /// <param name="key">The data's key, of <see cref="KeyLength"/> bytes.</param>
    /// <param name="passphrase">Opens the first slot.</param>
    /// <param name="cost">What each guess is to cost; null for the default.</param>
    /// <returns>The header, and what to write.</returns>
    public static LuksChange Create(ReadOnlySpan<byte> key, ReadOnlySpan<byte> passphrase, LuksKeyCost? cost = null)
    {
        byte[] salt = RandomNumberGenerator.GetBytes(32);
        var json = new JsonObject
        {
            ["keyslots"] = new JsonObject(),
            ["tokens"] = new JsonObject(),
            ["segments"] = new JsonObject
            {
                ["0"] = new JsonObject
                {
                    ["type"] = "crypt",
                    ["offset"] = Text(DefaultDataOffset),
                    ["size"] = "dynamic",
                    ["iv_tweak"] = "0",
                    ["encryption"] = Cipher,
                    ["sector_size"] = LargestSector,
                },
            },
            ["digests"] = new JsonObject
            {
                ["0"] = new JsonObject
                {
                    ["type"] = "pbkdf2",
                    ["keyslots"] = new JsonArray(),
                    ["segments"] = new JsonArray("0"),
                    ["hash"] = "sha256",
                    ["iterations"] = DigestIterations,
                    ["salt"] = Convert.ToBase64String(salt),
                    ["digest"] = Convert.ToBase64String(
                        Rfc2898DeriveBytes.Pbkdf2(key, salt, DigestIterations, HashAlgorithmName.SHA256, 32)
                    ),
                },
            },
            ["config"] = new JsonObject
            {
                ["json_size"] = Text(CopyLength - BinaryLength),
                ["keyslots_size"] = Text(DefaultDataOffset - (2 * CopyLength)),
            },
        };
        var empty = new LuksHeader(json, 0, CopyLength, Guid.NewGuid().ToString(), new byte[96]);
        return empty.AddSlot(key, passphrase, cost);
    }

    /// <summary>Reads a header.</summary>
    /// <param name="area">The container's first bytes, as many as there are up to <see cref="LongestArea"/>.</param>
    /// <returns>The header.</returns>
    /// <exception cref="LuksException">There is none, or it is damaged, or not supported.</exception>
    public static LuksHeader Read(ReadOnlySpan<byte> area)
    {
        LuksHeader? first = TryRead(area, 0);
        foreach (int offset in first is null ? s_copies : [first._copyLength])
        {
            // Of two sound copies the newer one counts, as for cryptsetup.
            if (TryRead(area, offset) is { } second && (first is null || second._sequence > first._sequence))
            {
                return second;
            }
        }

        return first ?? throw new LuksException("there is no LUKS2 header, or both copies of it are damaged");
    }

    /// <summary>Whether some bytes begin as a container does.</summary>
    public static bool HasMagic(ReadOnlySpan<byte> start) => start is [0x4c, 0x55, 0x4b, 0x53, 0xba, 0xbe, ..];

    /// <summary>Finds the data's key.</summary>
    /// <param name="passphrase">Of any slot. Each slot takes as long as its maker wanted.</param>
    /// <param name="area">As for <see cref="Read"/>.</param>
    /// <returns>The key; null if the passphrase opens no slot.</returns>
    /// <exception cref="LuksException">It opens no slot, and one is damaged or not supported.</exception>
    public byte[]? TryUnlock(ReadOnlySpan<byte> passphrase, ReadOnlySpan<byte> area) =>
        Unlock(passphrase, area, most: 1)?.Key;

    /// <summary>Finds the slot that a passphrase opens.</summary>
    /// <returns>Its number; null if there is none.</returns>
    public int? FindSlot(ReadOnlySpan<byte> passphrase, ReadOnlySpan<byte> area) =>
        Unlock(passphrase, area, most: 1)?.Slots[0].Number;

    /// <summary>Finds the data's key and the slots that a passphrase opens.</summary>
    /// <param name="passphrase">Of any slot. Each slot that is tried takes as long as its maker wanted.</param>
    /// <param name="area">As for <see cref="Read"/>.</param>
    /// <param name="most">The search ends when it has found so many slots.</param>
    /// <returns>Null if the passphrase opens no slot.</returns>
    /// <exception cref="LuksException">It opens no slot, and one is damaged or not supported.</exception>
    public (byte[] Key, IReadOnlyList<LuksSlot> Slots)? Unlock(
        ReadOnlySpan<byte> passphrase,
        ReadOnlySpan<byte> area,
        int most = MostSlots
    )
    {
        byte[]? found = null;
        var opened = new List<LuksSlot>();
        LuksException? unusable = null;
        foreach (int slot in DataSlots.TakeWhile(_ => opened.Count < most))
        {
            try
            {
                byte[] key = LuksSealedKey.Open(EntryOf(slot), passphrase, area);
                if (IsKey(key))
                {
                    opened.Add(GetSlot(slot));
                    found ??= [.. key];
                }

                CryptographicOperations.ZeroMemory(key);
            }
            catch (LuksException e)
            {
                unusable = e; // it matters only if the passphrase opens no other slot
            }
        }

        return found is not null ? (found, opened)
            : unusable is null ? null
            : throw unusable;
    }

    /// <summary>What it takes to try a passphrase on every slot. The maker of the container has chosen that.</summary>
    /// <exception cref="LuksException">The header is damaged.</exception>
    public LuksEffort EffortToUnlock()
    {
        JsonNode digest = DigestOf(_json);
        var check = LuksEffort.OfPbkdf2(
            LuksJson.Number(digest, "iterations", 1, 1 << 30),
            LuksJson.Bytes(digest, "digest").Length
        );
        return DataSlots.Aggregate(default(LuksEffort), (sum, slot) => sum.Then(EffortOf(slot)).Then(check));

        LuksEffort EffortOf(int slot)
        {
            try
            {
                return LuksKeyCost.Read(LuksJson.Part(EntryOf(slot), "kdf")).Effort;
            }
            catch (LuksException)
            {
                return default; // Unlock passes over such a slot too
            }
        }
    }

    /// <summary>A slot as it is now.</summary>
    /// <exception cref="LuksException">There is no such slot.</exception>
    public LuksSlot GetSlot(int number) => new(number, EntryOf(number).ToJsonString());

    /// <summary>Whether a slot of an earlier header is still there, and not another one with its number.</summary>
    public bool Has(LuksSlot slot) => Slots.Contains(slot.Number) && GetSlot(slot.Number) == slot;

    /// <summary>Whether another header is a state of the same container, so that the slots of either open the data of
    /// both.</summary>
    public bool HasKeyOf(LuksHeader other) =>
        (DataOffset, SectorSize, FirstNumber) == (other.DataOffset, other.SectorSize, other.FirstNumber)
        && LuksJson.Bytes(DigestOf(_json), "digest").SequenceEqual(LuksJson.Bytes(DigestOf(other._json), "digest"));

    /// <summary>Adds a slot.</summary>
    /// <param name="key">The data's key.</param>
    /// <param name="passphrase">Opens the slot.</param>
    /// <param name="cost">What each guess is to cost; null for the default.</param>
    /// <returns>The new header, and what to write.</returns>
    /// <exception cref="LuksException">There is no room for one more.</exception>
    internal LuksChange AddSlot(ReadOnlySpan<byte> key, ReadOnlySpan<byte> passphrase, LuksKeyCost? cost = null) =>
        ChangeSlots(LuksSealedKey.Seal(key, passphrase, cost), []);

    /// <summary>Adds a slot and removes others in one step. Takes no time to speak of.</summary>
    /// <param name="added">The new slot's content; null to add none.</param>
    /// <param name="removed">Numbers of the slots that go.</param>
    /// <returns>The new header, and what to write: first the new slot's area, which nothing names yet, then the
    /// header, and last noise over the areas that nothing names any more.</returns>
    /// <exception cref="LuksException">There is no such slot, or no room, or no slot would open the data.</exception>
    public LuksChange ChangeSlots(LuksSealedKey? added, IReadOnlyList<int> removed)
    {
        var json = (JsonObject)_json.DeepClone();
        List<(long, byte[])> before = [],
            behind = [];
        if (added is not null)
        {
            long length = (added.Content.Length + SlotAlignment - 1) / SlotAlignment * SlotAlignment;
            long offset = FindRoom(length);
            string name = Text(Enumerable.Range(0, MostSlots).Except(Slots).First());
            LuksJson.Entries(json, "keyslots")[name] = added.Describe(offset, length);
            LuksJson.List(DigestOf(json), "keyslots").Add((JsonNode)name);
            before.Add((offset, added.Content));
        }

        foreach (int slot in removed)
        {
            (long from, long to) = AreaOf(slot);
            behind.Add((from, RandomNumberGenerator.GetBytes((int)(to - from))));
            Forget(json, Text(slot));
        }

        LuksHeader after = With(json);
        return after.DataSlots.Any()
            ? new LuksChange(after, [.. before, .. after.Write(), .. behind])
            : throw new LuksException(
                $"slot {string.Join(" and ", removed)} is the last one that opens the data: without it nobody could "
                    + "read the data. Add another passphrase first"
            );
    }

    // cryptsetup refuses a header in which a token or a digest names a slot that does not exist.
    private static void Forget(JsonObject json, string slot)
    {
        LuksJson.Entries(json, "keyslots").Remove(slot);
        JsonObject digests = LuksJson.Entries(json, "digests");
        foreach ((_, JsonNode? user) in digests.Concat(json["tokens"] as JsonObject ?? []))
        {
            LuksJson.List(user, "keyslots").RemoveAll(known => known?.ToString() == slot);
        }

        foreach ((string name, JsonNode? digest) in digests.ToArray())
        {
            if (LuksJson.List(digest, "keyslots").Count == 0 && LuksJson.List(digest, "segments").Count == 0)
            {
                digests.Remove(name); // it was an unbound slot's
            }
        }
    }

    private static int NumberOf(string slot) =>
        int.TryParse(slot, NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number < MostSlots
            ? number
            : throw new LuksException($"the header has a key slot that is not numbered from 0 to {MostSlots - 1}");

    private JsonNode EntryOf(int slot) =>
        LuksJson.Entries(_json, "keyslots")[Text(slot)] ?? throw new LuksException($"there is no key slot {slot}");

    // Checked, because noise that is written anywhere else would destroy the header or the data.
    private (long From, long To) AreaOf(int slot)
    {
        JsonNode area = LuksJson.Part(EntryOf(slot), "area");
        long offset = LuksJson.Long(area, "offset"),
            size = LuksJson.Long(area, "size");
        (long from, long to) = SlotRoom;
        return offset >= from && offset <= to && size <= to - offset
            ? (offset, offset + size)
            : throw new LuksException($"key slot {slot} lies outside the room for slots, bytes {from} to {to}");
    }

    private bool IsKey(ReadOnlySpan<byte> key)
    {
        JsonNode digest = DigestOf(_json);
        byte[] expected = LuksJson.Bytes(digest, "digest");
        if (expected.Length < ShortestDigest)
        {
            throw new LuksException($"a digest of {expected.Length} bytes cannot tell the data's key from others");
        }

        byte[] found = Rfc2898DeriveBytes.Pbkdf2(
            key,
            LuksJson.Bytes(digest, "salt"),
            LuksJson.Number(digest, "iterations", 1, 1 << 30),
            LuksJson.Hash(digest, "hash"),
            expected.Length
        );
        return CryptographicOperations.FixedTimeEquals(found, expected);
    }

    // The one that the data's segment belongs to.
    private static JsonNode DigestOf(JsonObject json) =>
        LuksJson
            .Entries(json, "digests")
            .Select(entry => entry.Value!)
            .FirstOrDefault(digest => LuksJson.Texts(digest, "segments").Contains("0"))
        ?? throw new LuksException("nothing tells which key belongs to the data");

    private long FindRoom(long length)
    {
        (long From, long To)[] taken = [.. Slots.Select(AreaOf).Order()];
        (long at, long end) = SlotRoom;
        foreach ((long from, long to) in taken)
        {
            if (at + length <= from)
            {
                break;
            }

            at = Math.Max(at, to);
        }

        return at + length <= end && taken.Length < MostSlots
            ? at
            : throw new LuksException($"there is no room for more than {taken.Length} key slots");
    }

    private LuksHeader With(JsonObject json) => new(json, _sequence + 1, _copyLength, _uuid, _names);

    private (long, byte[])[] Write() => [(0, WriteCopy(0)), (_copyLength, WriteCopy(_copyLength))];

    private byte[] WriteCopy(int offset)
    {
        var copy = new byte[_copyLength];
        byte[] json = Encoding.UTF8.GetBytes(_json.ToJsonString(s_plain));
        if (json.Length >= copy.Length - BinaryLength)
        {
            throw new LuksException("the header has no room for more");
        }

        (offset == 0 ? "LUKS\xba\xbe" : "SKUL\xba\xbe").Select(c => (byte)c).ToArray().CopyTo(copy, 0);
        BinaryPrimitives.WriteUInt16BigEndian(copy.AsSpan(6), 2);
        BinaryPrimitives.WriteUInt64BigEndian(copy.AsSpan(8), (ulong)copy.Length);
        BinaryPrimitives.WriteUInt64BigEndian(copy.AsSpan(16), _sequence);
        _names.AsSpan(0, 48).CopyTo(copy.AsSpan(24));
        "sha256"u8.CopyTo(copy.AsSpan(72));
        RandomNumberGenerator.Fill(copy.AsSpan(104, 64));
        Encoding.ASCII.GetBytes(_uuid).CopyTo(copy, 168);
        _names.AsSpan(48, 48).CopyTo(copy.AsSpan(208));
        BinaryPrimitives.WriteUInt64BigEndian(copy.AsSpan(256), (ulong)offset);
        json.CopyTo(copy, BinaryLength);
        SHA256.HashData(copy).CopyTo(copy, ChecksumAt);
        return copy;
    }

    private static LuksHeader? TryRead(ReadOnlySpan<byte> area, int offset)
    {
        if (
            area.Length < offset + BinaryLength
            || !area.Slice(offset, 4).SequenceEqual(offset == 0 ? "LUKS"u8 : "SKUL"u8)
            || area[offset + 4] != 0xba
            || area[offset + 5] != 0xbe
        )
        {
            return null;
        }

        ReadOnlySpan<byte> binary = area[offset..];
        int version = BinaryPrimitives.ReadUInt16BigEndian(binary[6..]);
        if (version != 2)
        {
            throw new LuksException($"it is of LUKS version {version}; only version 2 is supported");
        }

        ulong length = BinaryPrimitives.ReadUInt64BigEndian(binary[8..]);
        if (length <= BinaryLength || length > (ulong)binary.Length || !HasRightChecksum(binary[..(int)length]))
        {
            return null;
        }

        ReadOnlySpan<byte> json = binary[BinaryLength..(int)length];
        int end = json.IndexOf((byte)0);
        try
        {
            return JsonNode.Parse(end < 0 ? json : json[..end], documentOptions: s_strict) is JsonObject parsed
                ? new LuksHeader(
                    parsed,
                    BinaryPrimitives.ReadUInt64BigEndian(binary[16..]),
                    (int)length,
                    Encoding.ASCII.GetString(binary.Slice(168, 40)).TrimEnd('\0'),
                    [.. binary.Slice(24, 48), .. binary.Slice(208, 48)]
                )
                : throw new LuksException("the header's JSON is no object");
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException) // the latter for invalid UTF-8
        {
            throw new LuksException($"the header's JSON is malformed: {e.Message}");
        }
    }

    private static bool HasRightChecksum(ReadOnlySpan<byte> copy)
    {
        byte[] zeroed = copy.ToArray();
        zeroed.AsSpan(ChecksumAt, ChecksumLength).Clear();
        byte[] sum = Encoding.ASCII.GetString(copy.Slice(72, 32)).TrimEnd('\0') switch
        {
            "sha256" => SHA256.HashData(zeroed),
            "sha512" => SHA512.HashData(zeroed),
            var other => throw new LuksException($"its checksum is '{other}', which is not supported"),
        };
        return copy.Slice(ChecksumAt, sum.Length).SequenceEqual(sum);
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}

/// <summary>A changed header.</summary>
/// <param name="Header">The new one.</param>
/// <param name="Writes">What to write, in this order: offsets in the container, and bytes.</param>
public sealed record LuksChange(LuksHeader Header, IReadOnlyList<(long Offset, byte[] Data)> Writes);

/// <summary>A key slot as one header had it.</summary>
/// <param name="Number">Its number, which a later slot may get as well.</param>
/// <param name="Description">Its JSON. That holds a random salt, so no other slot has the same.</param>
public sealed record LuksSlot(int Number, string Description);
