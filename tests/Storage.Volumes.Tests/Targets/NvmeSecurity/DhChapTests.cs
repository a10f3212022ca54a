using System.Security.Authentication;
using System.Security.Cryptography;
using System.Text;
using Storage.Nvme;
using Storage.Security.Nvme;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.NvmeSecurity;

/// <summary>The two parts of DH-HMAC-CHAP against each other, without a connection.</summary>
public sealed class DhChapTests
{
    private const string HostName = "nqn.2014-08.org.example:host";
    private const string Disk = "nqn.2014-08.org.example:disk";

    private static readonly DhChapKey s_hostKey = DhChapKey.Generate();
    private static readonly DhChapKey s_controllerKey = DhChapKey.Generate();
    private static readonly NvmeHostOptions s_mutual = new(Disk, HostName)
    {
        Secret = s_hostKey,
        ControllerSecret = s_controllerKey,
    };

    private readonly DhWorker _worker = new();

    [Theory]
    [InlineData(NvmeHash.Sha256, DhGroup.None)]
    [InlineData(NvmeHash.Sha384, DhGroup.Ffdhe2048)]
    [InlineData(NvmeHash.Sha512, DhGroup.Ffdhe3072)]
    [InlineData(NvmeHash.Sha256, DhGroup.Ffdhe4096)]
    [InlineData(NvmeHash.Sha384, DhGroup.Ffdhe6144)]
    [InlineData(NvmeHash.Sha512, DhGroup.Ffdhe8192)]
    public async Task BothEndsProveTheirKeysWithWhatTheHostOffers(NvmeHash hash, DhGroup group)
    {
        using QueueAuthentication queue = Controller();
        Assert.Equal((hash, group), await RunAsync(queue, s_mutual with { Hashes = [hash], Groups = [group] }));
        Assert.True(queue.IsAuthenticated);
        Assert.Null(queue.Failure);
    }

    [Fact]
    public async Task AHostThatOffersEverythingGetsAKeyExchange()
    {
        using QueueAuthentication queue = Controller();
        Assert.Equal((NvmeHash.Sha256, DhGroup.Ffdhe2048), await RunAsync(queue, s_mutual));
    }

    [Fact]
    public async Task AReplyThatIsBuiltAsTheSpecificationSaysIsAccepted()
    {
        using QueueAuthentication queue = Controller();
        byte[] offer = [0, 0, 0, 0, 0x34, 0x12, 0, 1, 1, 0, 1, 1, 1, .. new byte[59]];
        await SubmitAsync(queue, FabricsCommand.AuthenticationSend, offer);
        var challenge = new byte[48];
        await SubmitAsync(queue, FabricsCommand.AuthenticationReceive, challenge);
        Assert.Equal([1, 1, 0, 0, 0x34, 0x12, 32, 0, 1, 0, 0, 0], challenge[..12]);

        byte[] secret = Convert.FromBase64String(s_hostKey.Text.Split(':')[2])[..32];
        byte[] key = HMACSHA256.HashData(secret, Encoding.ASCII.GetBytes(HostName + "NVMe-over-Fabrics"));
        byte[] proved =
        [
            .. challenge[16..],
            .. challenge[12..16],
            0x34,
            0x12,
            0,
            .. Encoding.ASCII.GetBytes($"HostHost{HostName}\0{Disk}"),
        ];
        byte[] reply =
        [
            1,
            2,
            0,
            0,
            0x34,
            0x12,
            32,
            .. new byte[9],
            .. HMACSHA256.HashData(key, proved),
            .. new byte[32],
        ];
        await SubmitAsync(queue, FabricsCommand.AuthenticationSend, reply);
        var success = new byte[16];
        await SubmitAsync(queue, FabricsCommand.AuthenticationReceive, success);
        Assert.Equal([1, 3, 0, 0, 0x34, 0x12, 32, .. new byte[9]], success);
        Assert.True(queue.IsAuthenticated);
    }

    [Theory]
    [InlineData("host key", "its key is wrong")]
    [InlineData("controller key", "it has rejected the controller")]
    [InlineData("host name", "its key is wrong")]
    [InlineData("subsystem", "its key is wrong")]
    [InlineData("hash", "no known hash function")]
    [InlineData("group", "no known Diffie-Hellman group")]
    public async Task AHostThatDiffersIsRefusedAndGetsNoSecondTry(string difference, string why)
    {
        using QueueAuthentication queue = Controller();
        NvmeHostOptions host = difference switch
        {
            "host key" => s_mutual with { Secret = s_controllerKey },
            "controller key" => s_mutual with { ControllerSecret = s_hostKey },
            "host name" => s_mutual with { HostName = HostName + "2" },
            "subsystem" => s_mutual with { SubsystemName = Disk + "2" },
            "hash" => s_mutual with { Hashes = [(NvmeHash)9] },
            _ => s_mutual with { Groups = [(DhGroup)9] },
        };
        await Assert.ThrowsAsync<AuthenticationException>(() => RunAsync(queue, host));
        Assert.Contains(why, queue.Failure, StringComparison.Ordinal);
        await Assert.ThrowsAsync<NvmeCommandException>(() => RunAsync(queue, s_mutual));
        Assert.False(queue.IsAuthenticated);
    }

    // Linux would take a success without the controller's proof, and believe that the controller has been checked.
    [Fact]
    public async Task AHostThatAsksForAControllerKeyThatDoesNotExistIsRefused()
    {
        using var queue = new QueueAuthentication(_worker, new TargetHost(HostName, Secret: s_hostKey.Text), Disk);
        await Assert.ThrowsAsync<AuthenticationException>(() => RunAsync(queue, s_mutual));
        Assert.Contains("the target has none", queue.Failure, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AQueueServesFromTheLastStepOnAndWhileItAuthenticatesAgain(bool isMutual)
    {
        using QueueAuthentication queue = Controller();
        NvmeHostOptions host = isMutual ? s_mutual : s_mutual with { ControllerSecret = null };
        await RunAsync(queue, host, _ => Assert.False(queue.IsAuthenticated));
        await RunAsync(queue, host, _ => Assert.True(queue.IsAuthenticated));
        await Assert.ThrowsAsync<AuthenticationException>(() =>
            RunAsync(queue, host with { Secret = s_controllerKey })
        );
        Assert.False(queue.IsAuthenticated);
    }

    [Fact]
    public async Task RecordedMessagesOpenNoOtherQueue()
    {
        List<byte[]> recorded = [];
        using QueueAuthentication first = Controller();
        await RunAsync(first, s_mutual with { Groups = [DhGroup.None] }, message => recorded.Add([.. message]));

        using QueueAuthentication second = Controller();
        foreach (byte[] message in recorded)
        {
            await SubmitAsync(
                second,
                message.Length == QueueAuthentication.LongestMessage
                    ? FabricsCommand.AuthenticationReceive
                    : FabricsCommand.AuthenticationSend,
                message
            );
        }

        Assert.False(second.IsAuthenticated);
        Assert.Contains("its key is wrong", second.Failure, StringComparison.Ordinal);
    }

    [Fact]
    public async Task NoDamagedOrReorderedExchangeOfAStrangerOpensAQueue()
    {
        List<byte[]> valid = [];
        using (QueueAuthentication recorder = Controller())
        {
            await RunAsync(recorder, s_mutual with { Groups = [DhGroup.None] }, message => valid.Add([.. message]));
        }

        HashSet<string> reasons = [];
        for (int seed = 0; seed < 3000; seed++)
        {
            var random = new Random(seed);
            using QueueAuthentication queue = Controller();
            for (int step = 0; step < 8; step++)
            {
                int index = random.Next(6) == 0 ? random.Next(valid.Count) : step % valid.Count;
                byte[] message = [.. valid[index]];
                Array.Resize(ref message, random.Next(8) == 0 ? random.Next(100) : message.Length);
                while (message.Length > 0 && random.Next(3) == 0)
                {
                    message[random.Next(Math.Min(message.Length, 48))] = (byte)
                        random.Next(random.Next(2) == 0 ? 4 : 256);
                }

                await SubmitAsync(
                    queue,
                    index % 2 == 0 ? FabricsCommand.AuthenticationSend : FabricsCommand.AuthenticationReceive,
                    message
                );
                Assert.False(queue.IsAuthenticated, $"seed {seed}");
            }

            reasons.Add(queue.Failure ?? "");
        }

        Assert.InRange(reasons.Count, 10, 20);
    }

    private static Task<(NvmeHash, DhGroup)> RunAsync(
        QueueAuthentication queue,
        NvmeHostOptions host,
        Action<byte[]>? beforeStep = null
    ) =>
        HostAuthentication.RunAsync(
            async (command, data) =>
            {
                beforeStep?.Invoke(data.ToArray());
                NvmeStatus status = await SubmitAsync(queue, command.FabricsType, data);
                return new NvmeCompletion(0, 0, 0, 0, (ushort)((int)status << 1));
            },
            host
        );

    private static Task<NvmeStatus> SubmitAsync(QueueAuthentication queue, FabricsCommand type, Memory<byte> data)
    {
        var command = new NvmeCommand { Dword10 = 0xE901_0100, Dword11 = (uint)data.Length };
        return type == FabricsCommand.AuthenticationSend
            ? queue.SendAsync(command, data.Span)
            : Task.FromResult(queue.Receive(command, data.Span));
    }

    private QueueAuthentication Controller() =>
        new(_worker, new TargetHost(HostName, Secret: s_hostKey.Text, TargetSecret: s_controllerKey.Text), Disk);
}
