using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Gateway;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Simulation.Gateways;

/// <summary>A LUKS2 container that is the same in every run and opens in microseconds: it has one stripe, one round of
/// PBKDF2 and no second header. A container of the product takes longer to open than a whole seed.</summary>
internal sealed class TinyContainer : IVolumeKeys
{
    private const int BinaryBytes = 4096;
    private const int HeaderBytes = 8192;
    private const int SectorBytes = 512;
    private const int DataOffset = 16384;

    /// <summary>The container's header and its key slot.</summary>
    public static LuksChange Content { get; } = Build();

    private static byte[] Passphrase => "simulated"u8.ToArray();

    /// <inheritdoc/>
    public Task<byte[]> FindAsync(VolumeName volume, CancellationToken cancellation) => Task.FromResult(Passphrase);

    /// <summary>Opens an encrypted volume as a command does.</summary>
    public static async Task<EncryptedVolume> UnlockAsync(Volume volume)
    {
        byte[] area = await LuksContainers.ReadContainerAsync(volume);
        return new(volume, Content.Header, Content.Header.TryUnlock(Passphrase, area));
    }

    private static byte[] Derive(byte[] secret) =>
        Rfc2898DeriveBytes.Pbkdf2(secret, Array.Empty<byte>(), 1, HashAlgorithmName.SHA256, LuksHeader.KeyLength);

    private static LuksChange Build()
    {
        byte[] key = Derive("the data's key"u8.ToArray());
        const string Kdf = """ "type": "pbkdf2", "hash": "sha256", "iterations": 1, "salt": "" """;
        string json = $$"""
            { "config": {},
              "segments": { "0": { "type": "crypt", "offset": "{{DataOffset}}", "iv_tweak": "0",
                "encryption": "{{LuksHeader.Cipher}}", "sector_size": {{SectorBytes}} } },
              "digests": { "0": { {{Kdf}}, "keyslots": ["0"], "segments": ["0"],
                "digest": "{{Convert.ToBase64String(Derive(key))}}" } },
              "keyslots": { "0": { "type": "luks2", "key_size": 64, "kdf": { {{Kdf}} },
                "af": { "type": "luks1", "stripes": 1, "hash": "sha256" },
                "area": { "offset": "{{HeaderBytes}}", "size": "{{SectorBytes}}", "key_size": 64,
                  "encryption": "{{LuksHeader.Cipher}}" } } } }
            """;
        var area = new byte[HeaderBytes + SectorBytes];
        ((byte[])[.. "LUKS"u8, 0xba, 0xbe, 0, 2]).CopyTo(area, 0);
        BinaryPrimitives.WriteUInt64BigEndian(area.AsSpan(8), HeaderBytes);
        "sha256"u8.CopyTo(area.AsSpan(72));
        Encoding.ASCII.GetBytes(json, area.AsSpan(BinaryBytes));
        SHA256.HashData(area.AsSpan(0, HeaderBytes)).CopyTo(area, 448);

        Span<byte> slot = area.AsSpan(HeaderBytes);
        key.CopyTo(slot);
        using var cipher = new XtsCipher(Derive(Passphrase));
        cipher.Encrypt(0, slot, slot);
        return new LuksChange(LuksHeader.Read(area), [(0, area)]);
    }
}
