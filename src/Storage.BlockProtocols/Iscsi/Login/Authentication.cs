using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.Volumes;

namespace Storage.Iscsi;

/// <summary>The security stage of a login: no authentication, CHAP or mutual CHAP (RFC 7143 §12.1.3).</summary>
/// <param name="accounts">The entries with a secret, of which the host may prove any. A login to a target has at most
/// one. A discovery has those of all the host's targets.</param>
/// <param name="isRequired">The host must prove one of them.</param>
internal sealed class Authentication(IReadOnlyList<TargetHost> accounts, bool isRequired)
{
    private const int LongestChallenge = 1024;

    private Step _step;
    private HashAlgorithmName _hash;
    private byte _identifier;
    private byte[] _challenge = [];

    private enum Step
    {
        Method,
        Algorithm,
        Response,
        Done,
    }

    /// <summary>Whether the login may leave the security stage.</summary>
    public bool IsSatisfied => _step == Step.Done || (_step == Step.Method && !isRequired);

    /// <summary>Whether the host has begun CHAP, and has more to send.</summary>
    public bool IsUnderWay => _step is Step.Algorithm or Step.Response;

    public static bool Owns(string key) => key == "AuthMethod" || key.StartsWith("CHAP_", StringComparison.Ordinal);

    /// <summary>Takes the next step with a request that has some of its keys.</summary>
    /// <exception cref="LoginRefusedException">The host has failed.</exception>
    public (string Key, string Value)[] Answer(IReadOnlyDictionary<string, string> keys) =>
        _step switch
        {
            Step.Method => ChooseMethod(Need(keys, "AuthMethod").Split(',')),
            Step.Algorithm => Challenge(Need(keys, "CHAP_A").Split(',')),
            Step.Response => Verify(keys),
            _ => throw Failure("it goes on after the authentication has ended"),
        };

    private static LoginRefusedException Failure(string why) => new(LoginStatus.AuthenticationFailed, why);

    private static string Need(IReadOnlyDictionary<string, string> keys, string key) =>
        keys.GetValueOrDefault(key) ?? throw Failure($"it has not sent {key}");

    private (string, string)[] ChooseMethod(string[] offered)
    {
        bool usesChap = accounts.Count > 0 && offered.Contains("CHAP");
        if (!usesChap && (isRequired || !offered.Contains("None")))
        {
            throw Failure(isRequired ? "it has to use CHAP" : "it insists on authentication, but has no secret here");
        }

        _step = usesChap ? Step.Algorithm : Step.Done;
        return [("AuthMethod", usesChap ? "CHAP" : "None")];
    }

    private (string, string)[] Challenge(string[] offered)
    {
        uint algorithm = offered.Select(TextKeys.Number).FirstOrDefault(number => number is 5 or 6 or 7)
            ?? throw Failure("it offers none of MD5, SHA-1 and SHA-256 for CHAP");
        (_hash, int length) = algorithm switch
        {
            5 => (HashAlgorithmName.MD5, MD5.HashSizeInBytes),
            6 => (HashAlgorithmName.SHA1, SHA1.HashSizeInBytes),
            _ => (HashAlgorithmName.SHA256, SHA256.HashSizeInBytes),
        };
        (_identifier, _challenge) = (RandomNumberGenerator.GetBytes(1)[0], RandomNumberGenerator.GetBytes(length));
        _step = Step.Response;
        return
        [
            ("CHAP_A", algorithm.ToString(CultureInfo.InvariantCulture)),
            ("CHAP_I", _identifier.ToString(CultureInfo.InvariantCulture)),
            ("CHAP_C", "0x" + Convert.ToHexStringLower(_challenge)),
        ];
    }

    private (string, string)[] Verify(IReadOnlyDictionary<string, string> keys)
    {
        (string user, byte[]? response) = (Need(keys, "CHAP_N"), TextKeys.Binary(Need(keys, "CHAP_R")));
        TargetHost[] proved =
        [
            .. accounts.Where(account =>
                CryptographicOperations.FixedTimeEquals(Respond(_identifier, account.Secret!, _challenge), response)
                && user == account.ChapUser
            ),
        ];
        if (proved.Length == 0)
        {
            throw Failure("its CHAP name or secret is wrong");
        }

        _step = Step.Done;
        return keys.ContainsKey("CHAP_I") || keys.ContainsKey("CHAP_C") ? ProveTarget(proved, keys) : [];
    }

    // With one secret for both directions, or with its own challenge sent back, the target would compute the very
    // response that it asks hosts for (RFC 7143 §9.2.1).
    private (string, string)[] ProveTarget(TargetHost[] proved, IReadOnlyDictionary<string, string> keys)
    {
        TargetHost account = proved.FirstOrDefault(account =>
            account.TargetSecret is { } secret && secret != account.Secret
        ) ?? throw Failure("it asks for mutual CHAP, but the target has no secret of its own");
        if (
            TextKeys.Number(Need(keys, "CHAP_I")) is not { } identifier
            || identifier > byte.MaxValue
            || TextKeys.Binary(Need(keys, "CHAP_C")) is not { Length: > 0 and <= LongestChallenge } challenge
        )
        {
            throw Failure("its CHAP challenge is malformed");
        }

        if (challenge.SequenceEqual(_challenge))
        {
            throw Failure("it has sent the target's CHAP challenge back");
        }

        byte[] response = Respond((byte)identifier, account.TargetSecret!, challenge);
        return [("CHAP_N", account.TargetUser!), ("CHAP_R", "0x" + Convert.ToHexStringLower(response))];
    }

    private byte[] Respond(byte identifier, string secret, byte[] challenge) =>
        CryptographicOperations.HashData(_hash, (byte[])[identifier, .. Encoding.UTF8.GetBytes(secret), .. challenge]);
}
