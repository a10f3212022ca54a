using Storage.Gateway;
using Storage.Iscsi;
using Storage.Tests.Kit.Tools;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;
using static Storage.Targets.Tests.Iscsi.IscsiSite;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>Whole sessions with right digests and extreme fields. No server may have an exception or keep memory, and a
/// bystander on another volume must be served throughout.</summary>
public sealed class IscsiFuzzTests
{
    private static readonly byte[] s_codes = Hex(
        "00 03 08 0A 12 15 16 17 1A 1B 25 28 2A 2E 2F 34 35 37 41 42 4D 55 56 57 5A "
            + "5E 5F 83 84 88 89 8A 8B 8E 8F 90 91 93 9E A0 A3 A8 AA AE AF B7 7F FF"
    );

    private static readonly byte[] s_extremes = [0, 1, 2, 3, 8, 0x10, 0x18, 0x3F, 0x7F, 0x80, 0xFF];

    [Fact]
    public void HostileSessionsHarmNobody() => Fuzz(firstSeed: 1, sessions: 150);

    [Fact]
    [Trait("Length", "long")]
    public void ManyHostileSessionsHarmNobody() => Fuzz(firstSeed: 1000, sessions: 3000);

    private static void Fuzz(int firstSeed, int sessions)
    {
        using var site = new IscsiSite(
            new IscsiOptions { MaxBytesPerConnection = 1 << 20, OwnBytesPerConnection = 4096 }
        );
        Target target = site.Add(
            size: 1 << 20,
            hosts: [new(First), new TargetHost(Second, "user", "a-secret-of-second")]
        );
        using IscsiHost bystander = site.LogIn(site.Add("bystander"));
        foreach (int seed in Effort.SeedsOfEveryRun(sessions, firstSeed))
        {
            var random = new Random(seed);
            using (IscsiHost host = site.Connect())
            {
                if (seed % 3 == 0)
                {
                    SendLogin(random, host, target);
                }
                else
                {
                    SendCommands(random, host, target);
                }

                host.StopSending();
                host.AwaitEnd();
            }

            bystander.Run(Write(0, 1), data: Pattern(512, seed)).Good();
            Assert.Equal(Pattern(512, seed), bystander.Run(Read(0, 1), 512).Good());
            Assert.True(site.Servers[0].Failures == 0, $"seed {seed}: {string.Join('\n', site.Problems.TakeLast(3))}");
        }
    }

    private static void Mutate(Random random, Span<byte> bytes, int most)
    {
        for (int count = random.Next(most + 1); count > 0 && !bytes.IsEmpty; count--)
        {
            bytes[random.Next(bytes.Length)] =
                random.Next(4) == 0 ? (byte)random.Next(256) : random.GetItems(s_extremes, 1)[0];
        }
    }

    private static void SendLogin(Random random, IscsiHost host, Target target)
    {
        string[] values = ["", "0", "0x", "0x1", "0b=", "0bAA==", "5", "4294967296", "-1", "Yes", ",", new('9', 3000)];
        (int Flags, string[] Keys)[] steps =
        [
            (
                0x81,
                [
                    $"InitiatorName={Second}",
                    $"TargetName={target.Name}",
                    "AuthMethod=CHAP",
                    $"SessionType={(random.Next(2) == 0 ? "Normal" : "Discovery")}",
                ]
            ),
            (0x00, ["CHAP_A=7,5", "MaxBurstLength=512", "MaxRecvDataSegmentLength=512", "DataDigest=None"]),
            (0x81, ["CHAP_N=user", "CHAP_R=0x00", "CHAP_I=1", "CHAP_C=0x01"]),
        ];
        foreach ((int flags, string[] keys) in steps)
        {
            int changed = random.Next(2 * keys.Length);
            string[] sent =
            [
                .. keys.Select(
                    (key, index) => index == changed ? $"{key.Split('=')[0]}={random.GetItems(values, 1)[0]}" : key
                ),
            ];
            Pdu request = host.LoginRequest(flags, IscsiHost.Text(sent));
            Mutate(random, request.Header.AsSpan(1), random.Next(4) == 0 ? 2 : 0);
            Mutate(random, request.Data, random.Next(4) == 0 ? 2 : 0);
            host.TrySend(host.Encode(request));
            if (!host.TryReceive())
            {
                return;
            }
        }
    }

    private static void SendCommands(Random random, IscsiHost host, Target target)
    {
        string[] digests = random.Next(2) == 0 ? ["HeaderDigest=CRC32C", "DataDigest=CRC32C"] : [];
        Assert.Equal(0, host.LogIn([$"TargetName={target.Name}", "InitialR2T=No", .. digests]).LoginStatus);

        // First commands in right PDUs, each of which must get its answer. Then the PDUs are wrong too.
        for (int count = 0; count < 60; count++)
        {
            (byte[] cdb, byte[]? data) = MakeCommand(random, target);
            host.Run(cdb, random.Next(3) * 2048, data);
        }

        for (int count = random.Next(30); count > 0; count--)
        {
            (byte[] cdb, byte[]? data) = MakeCommand(random, target);
            Pdu pdu = random.Next(8) switch
            {
                0 => host.Manage(random.Next(10), (uint)random.Next(60, 80)),
                1 => host.Request(
                    0x04,
                    random.Next(4) << 6,
                    IscsiHost.Text("SendTargets=", "MaxRecvDataSegmentLength=512")
                ),
                2 => host.Request(random.GetItems<int>([0x00, 0x40, 0x50, 0x46], 1)[0], 0x80 | random.Next(4), data),
                3 => host.Request(0x45, random.Next(2) << 7, data),
                4 => host.Command(Write(0, 2048), data: new byte[1 << 20], attribute: random.Next(4)),
                _ => host.Command(cdb, 4096, data, random.Next(4)),
            };
            if (pdu.Opcode == 0x05)
            {
                (pdu[16], pdu[40]) = (pdu[16] - 1, 8192);
            }

            Mutate(random, pdu.Header.AsSpan(0, 44), random.Next(4) == 0 ? 2 : 0);
            byte[] bytes = host.Encode(pdu);
            host.TrySend(count == 1 ? bytes[..random.Next(bytes.Length)] : bytes);
        }
    }

    // A command that is nearly right gets further than a random one.
    private static (byte[] Cdb, byte[]? Data) MakeCommand(Random random, Target target)
    {
        (string cdb, string? data) = random.Next(16) switch
        {
            0 => (
                "42 00 00000000 00 0028 00",
                "0026 0020 00000000 0000000000000001 00000008 00000000" + "0000000000000010 00000001 00000000"
            ),
            1 => ("15 10 0000 18 00", "00000008 00000000 00000200 0A0A 24 10 00 40 0000 FFFF 0000"),
            2 => ("55 10 0000000000 0014 00", "0000000000000000 0A0A 20 10 00 40 0000 FFFF 0000"),
            3 => (
                $"5F 0{random.Next(8)} 05 0000 00000018 00",
                $"{random.Next(2):X16} {random.Next(2):X16} 0000000000000000"
            ),
            4 => (
                "83 00 0000000000000000 0000004C 00 00",
                $"01000020 00000000 0000001C 00000000"
                    + $"E4000000 01030010 {Convert.ToHexString(target.Naa)} 00000000 00000200"
                    + "02000018 00000000 00000008 0000000000000000 0000000000000004"
            ),
            5 => ("89 00 0000000000000000 000000 01 00 00", new string('1', 2048)),
            6 or 7 => (
                $"{random.GetItems(Hex("8A 8B 8E 8F 93"), 1)[0]:X2} 0{2 * random.Next(4)} {0:X16} 00000001 0000",
                new string('2', 1024)
            ),
            8 => ($"9E 1{2 * random.Next(2)} 0000000000000000 00000100 00 00", null),
            9 => ($"A3 0{random.Next(10, 14):X} 00000000 00001000 00 00", null),
            _ => ($"{random.GetItems(s_codes, 1)[0]:X2}", null),
        };
        byte[] bytes = [.. Hex(cdb.Replace(" ", "").PadRight(32, '0'))];
        byte[]? list = data is null ? null : Hex(data);
        Mutate(random, bytes.AsSpan(1), data is null ? 5 : 1);
        Mutate(random, list, 2);
        return (bytes, list);
    }
}
