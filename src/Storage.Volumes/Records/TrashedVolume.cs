using System.Text;
using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A volume in the trash: whole, but without its name. The pool's directory has it under <c>.trash/ID</c>: version u8,
/// id (16 letters), removed i64, expires i64 (milliseconds since 1970 UTC), and the name that it had.
/// </summary>
/// <param name="Name">The name that it had.</param>
/// <param name="Id">Its id.</param>
/// <param name="Removed">When it was removed.</param>
/// <param name="Expires">From when on it may be removed for good.</param>
public sealed record TrashedVolume(VolumeName Name, string Id, DateTimeOffset Removed, DateTimeOffset Expires)
{
    /// <summary>How the keys of all in the trash begin.</summary>
    internal const string Keys = ".trash/";

    private const byte FormatVersion = 1;
    private const int IdLength = 16;

    /// <summary>The key in place of its name, for those who deal with a volume by its name.</summary>
    public VolumeName Key => Name with { Name = Keys + Id };

    internal byte[] Encode()
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteRaw(Encoding.ASCII.GetBytes(Id));
        writer.WriteInt64(Removed.ToUnixTimeMilliseconds());
        writer.WriteInt64(Expires.ToUnixTimeMilliseconds());
        writer.WriteRaw(Encoding.UTF8.GetBytes(Name.Name));
        return writer.ToArray();
    }

    /// <summary>Reads an entry of a directory.</summary>
    /// <param name="key">Its pool and key.</param>
    /// <param name="entry">The entry.</param>
    /// <returns>Null if it is of a volume that has its name.</returns>
    internal static TrashedVolume? Decode(VolumeName key, ReadOnlySpan<byte> entry)
    {
        if (!key.Name.StartsWith(Keys, StringComparison.Ordinal))
        {
            return null;
        }

        var reader = new WireReader(entry);
        reader.ReadVersion(FormatVersion, $"entry {key} of the trash");
        string id = Encoding.ASCII.GetString(reader.ReadRaw(IdLength));
        var removed = DateTimeOffset.FromUnixTimeMilliseconds(reader.ReadInt64());
        var expires = DateTimeOffset.FromUnixTimeMilliseconds(reader.ReadInt64());
        string name = Encoding.UTF8.GetString(reader.ReadRaw(reader.Remaining));
        return new TrashedVolume(key with { Name = name }, id, removed, expires);
    }
}
