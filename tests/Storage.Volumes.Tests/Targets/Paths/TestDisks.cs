using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Gateway;
using Storage.Luks;

namespace Storage.Targets.Tests.Paths;

/// <summary>Makes the volume "disk" as a plain one, a clone or an encrypted one, and knows its passphrase.</summary>
internal sealed class TestDisks : IVolumeKeys
{
    private static readonly Lazy<LuksChange> s_container = new(() =>
        LuksHeader.Create(
            [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)],
            "secret"u8,
            new OneRound()
        )
    );

    public static LuksChange Container => s_container.Value;

    public static async Task CreateAsync(TargetWorld world, string kind)
    {
        VolumeName disk = world.NameOf("disk");
        if (kind == "encrypted")
        {
            await world.Store.Containers.CreateEncryptedAsync(disk, 8 << 20, 22, s_container.Value);
        }
        else if (kind == "clone")
        {
            await world.Store.CreateAsync(world.NameOf("golden"), 8 << 20);
            await (await world.Store.OpenAsync(world.NameOf("golden"))).WriteAsync(0, Blocks.Filled(9, 8192));
            await world.Store.CreateSnapshotAsync(world.NameOf("golden@s"));
            await world.Store.Clones.CloneAsync(world.NameOf("golden@s"), disk);
        }
        else
        {
            await world.Store.CreateAsync(disk, 8 << 20);
        }
    }

    public Task<byte[]> FindAsync(VolumeName volume, CancellationToken cancellation) =>
        Task.FromResult("secret"u8.ToArray());

    // Each gateway derives the key, which takes a second at the usual cost.
    private sealed record OneRound : LuksKeyCost
    {
        public override LuksEffort Effort => default;

        public override LuksKeyCost Renewed() => this;

        public override void Derive(ReadOnlySpan<byte> passphrase, Span<byte> key) =>
            Rfc2898DeriveBytes.Pbkdf2(passphrase, [], key, 1, HashAlgorithmName.SHA256);

        public override JsonObject Write() =>
            new()
            {
                ["type"] = "pbkdf2",
                ["hash"] = "sha256",
                ["iterations"] = 1,
                ["salt"] = "",
            };
    }
}
