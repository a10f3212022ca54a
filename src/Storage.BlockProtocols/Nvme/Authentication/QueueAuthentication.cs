using System.Security.Cryptography;
using Storage.Gateway;
using Storage.Security.Nvme;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>
/// The controller's part of DH-HMAC-CHAP on one queue. Used on the loop. The host drives the exchange:
/// <code>
/// Send: Negotiate    Receive: Challenge    Send: Reply    Receive: Success1    Send: Success2, if it has challenged
/// </code>
/// A step that fails makes the next Receive return a failure message. A connection gets one failure only.
/// </summary>
/// <remarks>A host whose key has been replaced must not lose its disk at its next reconnect. Linux gives a controller
/// up for good when it reads the failure message, but tries again after a command that has failed. So a wrong key at
/// the first authentication also fails the Send that brings it, with a status that allows another try.</remarks>
/// <param name="worker">The server's.</param>
/// <param name="host">A host that has a secret.</param>
/// <param name="subsystemName">The NQN that the host has connected to.</param>
/// <exception cref="FormatException">A stored key is damaged.</exception>
public sealed class QueueAuthentication(DhWorker worker, TargetHost host, string subsystemName) : IDisposable
{
    /// <summary>The most bytes of data that Authentication Send or Receive may have.</summary>
    public const int LongestMessage = 4096;

    // Any group keeps a listener from trying keys offline. Larger ones than the first cost a host that connects a queue
    // for each processor much time, and protect a random key no better.
    private static readonly DhGroup[] s_groups =
    [
        DhGroup.Ffdhe2048,
        DhGroup.Ffdhe3072,
        DhGroup.Ffdhe4096,
        DhGroup.Ffdhe6144,
        DhGroup.Ffdhe8192,
        DhGroup.None,
    ];

    private static readonly NvmeHash[] s_hashes = [NvmeHash.Sha256, NvmeHash.Sha384, NvmeHash.Sha512];

    private DhChapKey _hostKey = DhChapKey.Parse(host.Secret ?? "");
    private DhChapKey? _controllerKey = host.TargetSecret is { } text ? DhChapKey.Parse(text) : null;
    private DhChapMessage _expected = DhChapMessage.Negotiate;
    private ushort _transaction;
    private DhChapChallenge? _challenge;
    private DhKeyPair? _keyPair;
    private byte[]? _answer; // what the next Receive returns
    private bool _hasBegunWithWrongKey;
    private bool _isBusy;
    private volatile bool _isDisposed;

    /// <summary>Whether the queue may serve commands. It stays true while the host authenticates again.</summary>
    public bool IsAuthenticated { get; private set; }

    /// <summary>Why the connection has to end once the present command has been answered; null while it goes
    /// on.</summary>
    public string? Failure { get; private set; }

    /// <summary>Why the host is refused; null if it is not. This becomes the <see cref="Failure"/> once the host has
    /// been told.</summary>
    public string? Refusal { get; private set; }

    /// <summary>Reads the host's entry when it authenticates again, since its keys may have been replaced. It may then
    /// prove its new key or the one that it has proved before, and the controller proves its own newest key.</summary>
    public Func<Task<TargetHost?>> FindPresentKeysAsync { get; init; } = () => Task.FromResult<TargetHost?>(null);

    /// <summary>Carries out Authentication Send.</summary>
    /// <param name="command">The command.</param>
    /// <param name="data">Its data, which is copied.</param>
    public Task<NvmeStatus> SendAsync(in NvmeCommand command, ReadOnlySpan<byte> data) =>
        Check(command, data.Length) is not NvmeStatus.Success and var status
            ? Task.FromResult(status)
            : TakeAsync(data.ToArray());

    /// <summary>Carries out Authentication Receive.</summary>
    /// <param name="command">The command.</param>
    /// <param name="data">Its data; filled with the message and zeroes.</param>
    public NvmeStatus Receive(in NvmeCommand command, Span<byte> data)
    {
        data.Clear();
        if (Check(command, data.Length) is not NvmeStatus.Success and var status)
        {
            return status;
        }

        if (_answer is null)
        {
            return NvmeStatus.CommandSequenceError;
        }

        if (!_answer.AsSpan().TryCopyTo(data))
        {
            return NvmeStatus.InvalidField;
        }

        // Of the answers, only Success1 without a proof leaves no refusal and no further message to wait for.
        IsAuthenticated |= Refusal is null && _expected == DhChapMessage.Negotiate;
        (_answer, Failure) = (null, Refusal);
        return NvmeStatus.Success;
    }

    /// <summary>The connection has ended: arithmetic that still waits for its turn is dropped.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        if (!_isBusy)
        {
            ForgetChallenge();
        }
    }

    private NvmeStatus Check(in NvmeCommand command, int length) =>
        (command.Dword10 & ~0xFFu) != DhChapMessages.Protocol || length is 0 or > LongestMessage
            ? NvmeStatus.InvalidField
        : command.Dword11 != length ? NvmeStatus.DataLengthInvalid
        : _isBusy || _isDisposed || Failure is not null ? NvmeStatus.CommandSequenceError
        : NvmeStatus.Success;

    private async Task<NvmeStatus> TakeAsync(byte[] message)
    {
        DhChapMessage? kind = message.Length < DhChapMessages.ShortestLength ? null : DhChapMessages.KindOf(message);
        if (_hasBegunWithWrongKey && kind == DhChapMessage.Reply)
        {
            return NvmeStatus.ConnectInvalidHost; // Linux repeats the command; its proof is not looked at
        }

        if (Refusal is not null)
        {
            Failure = Refusal;
            return NvmeStatus.CommandSequenceError;
        }

        if (kind is null)
        {
            Refuse(DhChapFailure.IncorrectPayload, "its message is too short");
        }
        else if (kind == DhChapMessage.HostFailure)
        {
            Refuse(
                DhChapFailure.Failed,
                "it has rejected the controller; compare its controller key with the target's"
            );
            Failure = Refusal;
        }
        else if (kind != _expected || _answer is not null)
        {
            Refuse(DhChapFailure.IncorrectMessage, "its messages are out of order");
        }
        else if (kind == DhChapMessage.Negotiate)
        {
            _transaction = DhChapMessages.TransactionOf(message);
            await ChallengeAsync(DhChapNegotiate.Read(message));
        }
        else if (DhChapMessages.TransactionOf(message) != _transaction)
        {
            Refuse(DhChapFailure.IncorrectPayload, "its message belongs to another transaction");
        }
        else if (kind == DhChapMessage.Reply)
        {
            await VerifyAsync(DhChapReply.Read(message));
            ForgetChallenge();
        }
        else
        {
            (IsAuthenticated, _expected) = (true, DhChapMessage.Negotiate);
        }

        return _hasBegunWithWrongKey ? NvmeStatus.ConnectInvalidHost : NvmeStatus.Success;
    }

    private async Task ChallengeAsync(DhChapNegotiate? offer)
    {
        if (offer is null)
        {
            Refuse(DhChapFailure.IncorrectPayload, "its offer is malformed");
        }
        else if (offer.WantsSecureChannel)
        {
            Refuse(
                DhChapFailure.SecureChannelMismatch,
                "secure channel concatenation is not supported; give it a TLS key"
            );
        }
        else if (offer.Hashes.Count == 0)
        {
            Refuse(DhChapFailure.ProtocolNotUsable, "it does not offer DH-HMAC-CHAP");
        }
        else if (!s_hashes.Any(offer.Hashes.Contains))
        {
            Refuse(DhChapFailure.HashNotUsable, "it offers no known hash function");
        }
        else if (!s_groups.Any(offer.Groups.Contains))
        {
            Refuse(DhChapFailure.GroupNotUsable, "it offers no known Diffie-Hellman group");
        }
        else
        {
            NvmeHash hash = s_hashes.First(offer.Hashes.Contains);
            DhGroup group = s_groups.First(offer.Groups.Contains);
            _keyPair = group == DhGroup.None ? null : await ComputeAsync(group, () => DhKeyPair.Generate(group));
            byte[] value = RandomNumberGenerator.GetBytes(hash.Length());
            _challenge = new(
                _transaction,
                hash,
                group,
                DhChapProofs.NextSequence(),
                value,
                _keyPair?.PublicValue ?? []
            );
            (_answer, _expected) = (_challenge.Write(), DhChapMessage.Reply);
            if (_isDisposed)
            {
                ForgetChallenge();
            }
        }
    }

    private async Task VerifyAsync(DhChapReply? reply)
    {
        DhChapChallenge challenge = _challenge!;
        if (reply?.Proof.Length != challenge.Value.Length || reply.PublicValue.Length != challenge.PublicValue.Length)
        {
            Refuse(DhChapFailure.IncorrectPayload, "its reply is malformed");
            return;
        }

        byte[]? shared = null;
        if (
            _keyPair is { } own
            && (shared = await ComputeAsync(challenge.Group, () => own.Agree(reply.PublicValue))) is null
        )
        {
            Refuse(DhChapFailure.IncorrectPayload, "its Diffie-Hellman value is invalid");
            return;
        }

        var proofs = new DhChapProofs(challenge.Hash, _transaction, host.Name, subsystemName, shared);
        if (IsAuthenticated && await WhileBusyAsync(FindPresentKeysAsync()) is { Secret: { } secret } present)
        {
            _hostKey = DhChapKey.Parse(secret) is var key && Proves(key) ? key : _hostKey;
            _controllerKey = present.TargetSecret is { } text ? DhChapKey.Parse(text) : null;
        }

        if (!Proves(_hostKey))
        {
            _hasBegunWithWrongKey = !IsAuthenticated;
            Refuse(DhChapFailure.Failed, "its key is wrong");
        }
        else if (reply.Challenge.Length == 0)
        {
            // Linux sends a sequence number also without a challenge, so that number does not announce Success2.
            Accept([], DhChapMessage.Negotiate);
        }
        else if (_controllerKey is null)
        {
            Refuse(DhChapFailure.Failed, "it asks for a controller key, and the target has none for this host");
        }
        else if (reply.Challenge.AsSpan().SequenceEqual(challenge.Value))
        {
            Refuse(DhChapFailure.Failed, "it has sent the controller's own challenge back");
        }
        else
        {
            Accept(proofs.OfController(_controllerKey, reply.Challenge, reply.Sequence), DhChapMessage.HostSuccess);
        }

        bool Proves(DhChapKey key) =>
            CryptographicOperations.FixedTimeEquals(
                reply.Proof,
                proofs.OfHost(key, challenge.Value, challenge.Sequence)
            );

        void Accept(byte[] proof, DhChapMessage next) =>
            (_answer, _expected) = (new DhChapSuccess(_transaction, challenge.Value.Length, proof).Write(), next);
    }

    private Task<T?> ComputeAsync<T>(DhGroup group, Func<T?> job)
        where T : class => WhileBusyAsync(worker.RunAsync(group, () => _isDisposed ? null : job()));

    private async Task<T> WhileBusyAsync<T>(Task<T> work)
    {
        _isBusy = true;
        try
        {
            return await work;
        }
        finally
        {
            _isBusy = false;
        }
    }

    private void Refuse(DhChapFailure reason, string why)
    {
        IsAuthenticated = false;
        Refusal = $"host {host.Name} has failed to authenticate: {why}";
        _answer = DhChapMessages.Failure(DhChapMessage.ControllerFailure, _transaction, reason);
    }

    private void ForgetChallenge()
    {
        _keyPair?.Dispose();
        (_keyPair, _challenge) = (null, null);
    }
}
