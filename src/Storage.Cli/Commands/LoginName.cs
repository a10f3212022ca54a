using System.Globalization;
using Storage.Reactor.Native;

namespace Storage.Cli.Commands;

/// <summary>Finds the login of the person who has typed a command.</summary>
internal static class LoginName
{
    private const string LoginUid = "/proc/self/loginuid";

    /// <summary>Who has called <c>sudo</c>, or else who has logged in, or else the process's user.</summary>
    public static string Find() =>
        Choose(Environment.GetEnvironmentVariable("SUDO_USER"), ReadLoginUid(), NameOf(LocalUsers.Own));

    /// <summary>The rule of <see cref="Find"/>.</summary>
    /// <param name="sudoUser">The variable <c>SUDO_USER</c>, which says only "root" after a second sudo.</param>
    /// <param name="loginUid">The kernel's login uid, which outlasts su and sudo; null without a login.</param>
    /// <param name="user">The process's user.</param>
    internal static string Choose(string? sudoUser, uint? loginUid, string user) =>
        sudoUser is not (null or "" or "root") ? sudoUser
        : loginUid is { } uid ? NameOf(uid)
        : sudoUser is "root" ? sudoUser
        : user;

    // A service has the uid -1, and a kernel without auditing has no such file.
    private static uint? ReadLoginUid() =>
        File.Exists(LoginUid)
        && uint.TryParse(UserText.ReadDocument(LoginUid), CultureInfo.InvariantCulture, out uint uid)
        && uid != uint.MaxValue
            ? uid
            : null;

    private static string NameOf(uint uid) =>
        LocalUsers.FindName(uid) ?? string.Create(CultureInfo.InvariantCulture, $"uid {uid}");
}
