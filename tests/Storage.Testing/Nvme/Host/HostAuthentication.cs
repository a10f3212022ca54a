using System.Security.Authentication;
using System.Security.Cryptography;
using Storage.Security.Nvme;
using static Storage.Nvme.NvmeCommandException;

namespace Storage.Nvme;

/// <summary>The host's part of DH-HMAC-CHAP.</summary>
public static class HostAuthentication
{
    /// <summary>Authenticates a connected queue, for the first time or again.</summary>
    /// <param name="submit">Sends a command on the queue, as <see cref="HostQueue.SubmitAsync"/> does.</param>
    /// <param name="options">The names, the keys, and what to offer.</param>
    /// <returns>What the controller has chosen.</returns>
    /// <exception cref="AuthenticationException">One end has not proved its key.</exception>
    /// <exception cref="IOException">The connection has ended, or a command has failed.</exception>
    public static async Task<(NvmeHash Hash, DhGroup Group)> RunAsync(
        Func<NvmeCommand, Memory<byte>, ValueTask<NvmeCompletion>> submit,
        NvmeHostOptions options
    )
    {
        DhChapKey key = options.Secret
            ?? throw new AuthenticationException("the controller asks for a key, and the host has none");
        var id = (ushort)RandomNumberGenerator.GetInt32(ushort.MaxValue);
        await SendAsync(new DhChapNegotiate(id, options.Hashes, options.Groups).Write());
        DhChapChallenge challenge = DhChapChallenge.Read(await ReceiveAsync()) ?? throw Malformed();

        using DhKeyPair? own = challenge.Group == DhGroup.None ? null : DhKeyPair.Generate(challenge.Group);
        byte[]? shared = own is null ? null : own.Agree(challenge.PublicValue) ?? throw Malformed();
        var proofs = new DhChapProofs(challenge.Hash, id, options.HostName, options.SubsystemName, shared);
        var reply = new DhChapReply(
            id,
            proofs.OfHost(key, challenge.Value, challenge.Sequence),
            options.ControllerSecret is null ? [] : RandomNumberGenerator.GetBytes(challenge.Hash.Length()),
            DhChapProofs.NextSequence(), // also without a challenge, as Linux does
            own?.PublicValue ?? []
        );
        byte[] proof = reply.Write();
        NvmeCompletion taken = await submit(Command(FabricsCommand.AuthenticationSend, proof), proof);
        if (taken.Status != NvmeStatus.ConnectInvalidHost) // then the next message has the reason
        {
            ThrowIfFailed("Authentication Send", taken);
        }

        DhChapSuccess success = DhChapSuccess.Read(await ReceiveAsync()) ?? throw Malformed();
        if (options.ControllerSecret is { } controllerKey)
        {
            byte[] expected = proofs.OfController(controllerKey, reply.Challenge, reply.Sequence);
            if (!CryptographicOperations.FixedTimeEquals(expected, success.Proof))
            {
                await SendAsync(DhChapMessages.Failure(DhChapMessage.HostFailure, id, DhChapFailure.Failed));
                throw new AuthenticationException("the controller has not proved its key");
            }

            await SendAsync(DhChapMessages.Begin(DhChapMessage.HostSuccess, id, DhChapMessages.HeaderLength));
        }

        return (challenge.Hash, challenge.Group);

        async Task SendAsync(byte[] message) =>
            ThrowIfFailed(
                "Authentication Send",
                await submit(Command(FabricsCommand.AuthenticationSend, message), message)
            );

        async Task<byte[]> ReceiveAsync()
        {
            var message = new byte[QueueAuthentication.LongestMessage];
            ThrowIfFailed(
                "Authentication Receive",
                await submit(Command(FabricsCommand.AuthenticationReceive, message), message)
            );
            return DhChapMessages.KindOf(message) == DhChapMessage.ControllerFailure
                ? throw new AuthenticationException($"the controller has refused: {ReasonOf(message)}")
                : message;
        }
    }

    private static DhChapFailure ReasonOf(ReadOnlySpan<byte> failure) => (DhChapFailure)failure[7];

    private static AuthenticationException Malformed() => new("the controller has sent a malformed message");

    private static NvmeCommand Command(FabricsCommand type, byte[] message) =>
        new()
        {
            Opcode = NvmeCommand.FabricsOpcode,
            Namespace = (uint)type,
            Dword10 = DhChapMessages.Protocol,
            Dword11 = (uint)message.Length,
        };
}
