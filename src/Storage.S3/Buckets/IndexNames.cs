using System.Text;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>Keys of a shard's entries: see <see cref="BucketIndex"/>.</summary>
internal static class IndexNames
{
    internal const string Objects = "o:";
    internal const string AllVersions = "v:";
    internal const string Uploads = "u:";
    internal const string Changes = "l:";
    internal const string Touched = "c:";
    internal const string CountNotes = "a:";

    /// <summary>The kinds of entries that belong to a key.</summary>
    internal static readonly string[] OfKeys = [Objects, AllVersions, "n:", "m:", Uploads];

    internal static byte[] Object(string key) => Bytes(Objects + key);

    /// <summary>What the entries of a key's older versions begin with.</summary>
    internal static byte[] Versions(string key) => Bytes($"{AllVersions}{key}\0");

    internal static byte[] Version(string key, string place) => Bytes($"{AllVersions}{key}\0{place}");

    internal static byte[] Version(string key, ObjectEntry entry) => Version(key, VersionId.PlaceOf(entry));

    internal static byte[] Null(string key) => Bytes("n:" + key);

    internal static byte[] Manifest(string key) => Bytes("m:" + key);

    internal static byte[] Manifest(string key, ObjectEntry entry) =>
        entry.VersionId is null ? Manifest(key) : Bytes($"m:{key}\0{entry.VersionId}");

    internal static byte[] Touch(string key) => Bytes(Touched + key);

    /// <summary>The key that an entry of one is about, in UTF-8.</summary>
    internal static ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> name)
    {
        name = name[2..];
        int end = name.IndexOf((byte)0);
        return end < 0 ? name : name[..end];
    }

    internal static byte[] Upload(string key, string uploadId) => Bytes($"{Uploads}{key}\0{uploadId}");

    /// <summary>Ascending with the versions of a key.</summary>
    internal static byte[] Change(ObjectEntry entry) => Bytes($"{Changes}{entry.Order:x16}:{entry.VersionId}");

    internal static byte[] Garbage(DateTimeOffset due, string id) =>
        Bytes($"g:{due.ToUnixTimeMilliseconds():x16}:{id}");

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
