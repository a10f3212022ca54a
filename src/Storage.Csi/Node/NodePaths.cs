using System.Text;

namespace Storage.Csi.Node;

/// <summary>The paths that callers give. Any character but NUL may occur in them.</summary>
internal static class NodePaths
{
    // PATH_MAX, less the room for the name of the device's node.
    private const int LongestBytes = 4080;

    /// <summary>Where a raw volume's device is bound while it is staged.</summary>
    public static string DeviceIn(string stagingPath) => stagingPath + "/device";

    public static bool IsValid(string path) =>
        path.StartsWith('/')
        && !path.Contains('\0', StringComparison.Ordinal)
        && Encoding.UTF8.GetByteCount(path) <= LongestBytes
        && Path.GetFileName(path.TrimEnd('/')) is not ("" or "." or "..");

    /// <summary>Returns a required path without slashes at its end.</summary>
    /// <exception cref="RpcException">It is missing or malformed.</exception>
    public static string Require(string path, string field) =>
        IsValid(CsiErrors.Require(path, field))
            ? path.TrimEnd('/')
            : throw CsiErrors.Invalid(
                $"{field} {CsiErrors.Quote(path)} has to be an absolute path of at most {LongestBytes} bytes that "
                    + "ends with a name"
            );
}
