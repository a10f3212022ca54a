using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using Storage.Security.Nvme;

namespace Storage.Nvme;

/// <summary>Computes the responses by which the two ends of one DH-HMAC-CHAP transaction prove their keys.</summary>
/// <param name="Hash">The hash function that the controller has chosen.</param>
/// <param name="Transaction">T_ID.</param>
/// <param name="HostName">The host's NQN.</param>
/// <param name="SubsystemName">The subsystem's NQN.</param>
/// <param name="SharedSecret">The result of the Diffie-Hellman exchange; null without a group.</param>
internal sealed record DhChapProofs(
    NvmeHash Hash,
    ushort Transaction,
    string HostName,
    string SubsystemName,
    byte[]? SharedSecret
)
{
    private static uint s_sequence = (uint)RandomNumberGenerator.GetInt32(int.MaxValue);

    /// <summary>The next SEQNUM of this process. It is never 0, which means "no challenge".</summary>
    public static uint NextSequence() =>
        Interlocked.Increment(ref s_sequence) is not 0 and var next ? next : NextSequence();

    public byte[] OfHost(DhChapKey key, byte[] challenge, uint sequence) =>
        Compute(key.Transform(HostName), challenge, sequence, $"HostHost{HostName}\0{SubsystemName}");

    public byte[] OfController(DhChapKey key, byte[] challenge, uint sequence) =>
        Compute(key.Transform(SubsystemName), challenge, sequence, $"Controller{SubsystemName}\0{HostName}");

    private byte[] Compute(byte[] key, byte[] challenge, uint sequence, string roleAndNames)
    {
        HashAlgorithmName hash = Hash.Algorithm();
        byte[] augmented = SharedSecret is null
            ? challenge
            : CryptographicOperations.HmacData(hash, CryptographicOperations.HashData(hash, SharedSecret), challenge);

        // The last byte is SC_C, which is 0 without a secure channel.
        var numbers = new byte[sizeof(uint) + sizeof(ushort) + 1];
        BinaryPrimitives.WriteUInt32LittleEndian(numbers, sequence);
        BinaryPrimitives.WriteUInt16LittleEndian(numbers.AsSpan(sizeof(uint)), Transaction);
        byte[] message = [.. augmented, .. numbers, .. Encoding.UTF8.GetBytes(roleAndNames)];
        return CryptographicOperations.HmacData(hash, key, message);
    }
}
