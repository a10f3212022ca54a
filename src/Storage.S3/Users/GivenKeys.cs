using Storage.S3.Backend;

namespace Storage.S3.Users;

/// <summary>The rules for key pairs that another store has made.</summary>
internal static class GivenKeys
{
    /// <summary>Says why a pair cannot be used here, without quoting it; null if it can.</summary>
    /// <remarks>A comma separates the parts of the header Authorization. U+FFFD stands for bytes of a file that were no
    /// text.</remarks>
    internal static string? FindFault(AccessKeyPair pair) =>
        pair.AccessKey.Length is < 3 or > 128 || pair.AccessKey.Any(c => c is < '!' or > '~' or ',')
            ? "an access key has 3 to 128 visible characters of ASCII, and no comma"
        : System.Text.Encoding.UTF8.GetByteCount(pair.SecretKey) is < 8 or > 256
        || pair.SecretKey.Any(c => char.IsControl(c) || c == '\uFFFD')
            ? "a secret key is one line of text with 8 to 256 bytes"
        : null;
}
