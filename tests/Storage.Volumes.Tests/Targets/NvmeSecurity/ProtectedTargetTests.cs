using System.Net;
using System.Security.Authentication;
using System.Security.Cryptography;
using Storage.Gateway;
using Storage.Nvme;
using Storage.Reactor.Sockets;
using Storage.Security.Nvme;
using Storage.Security.Tls;
using Storage.Tests.Kit.Security;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.NvmeSecurity;

/// <summary>Our host against our server over loopback, with keys.</summary>
public sealed class ProtectedTargetTests : IDisposable
{
    private const string Plain = "nqn.2026-01.test:plain-host";
    private const string Chap = "nqn.2026-01.test:chap-host";
    private const string Tls = "nqn.2026-01.test:tls-host";
    private const string Both = "nqn.2026-01.test:careful-host";

    private static readonly DhChapKey s_secret = DhChapKey.Generate();
    private static readonly DhChapKey s_controllerSecret = DhChapKey.Generate();
    private static readonly NvmeTlsKey s_shortKey = NvmeTlsKey.Generate();
    private static readonly NvmeTlsKey s_longKey = NvmeTlsKey.Parse(
        "NVMeTLSkey-1:02:RRvHv8IQRlPEXlNgalqhNniPucMa3hbiOQME46Jt+0Ckp0wn3du5jxBzopBJaRtVPG+imw==:"
    );

    private readonly LoopbackTargetWorld _world = new();
    private readonly TlsContext _context = TlsContext.ForSharedKeys();
    private readonly List<string> _problems = [];
    private readonly Random _random = new(1);
    private readonly NvmeServer _server;
    private readonly EndPoint _address;
    private readonly Target _target;

    public ProtectedTargetTests()
    {
        TargetHost[] hosts =
        [
            new(Plain),
            new(Chap, Secret: s_secret.Text, TargetSecret: s_controllerSecret.Text),
            new(Tls, TlsKey: s_shortKey.Text),
            new(Both, Secret: s_secret.Text, TlsKey: s_longKey.Text),
        ];
        _target = _world.OnLoop(() => _world.AddTargetAsync("disk", TargetProtocol.Nvme, hosts));
        _server = _world.OnLoop(() => new NvmeServer(_world.Loop, _world.A.Targets));
        _server.ConnectionFailed += (_, problem) => _problems.Add(problem);
        _address = _world.OnLoop(() => _server.Listen(new IPEndPoint(IPAddress.Loopback, 0)));
    }

    public void Dispose()
    {
        _world.OnLoop(_server.Dispose);
        _world.Dispose();
        _context.Dispose();
        Assert.Equal(0, _server.Failures);
    }

    [Theory]
    [InlineData(PduFlags.None, int.MaxValue, false)]
    [InlineData(PduFlags.HeaderDigest | PduFlags.DataDigest, 0, true)]
    public void AnAuthenticatedHostWritesAndReadsWhileItAuthenticatesAgain(
        PduFlags digests,
        int inCapsule,
        bool noFlowControl
    ) =>
        Run(async () =>
        {
            NvmeHostOptions options = Host(Chap) with
            {
                ControllerSecret = s_controllerSecret,
                IoQueues = 2,
                Digests = digests,
                InCapsuleLimit = inCapsule,
                DisablesFlowControl = noFlowControl,
            };
            using NvmeHost host = await ConnectAsync(options);
            await Task.WhenAll(
                AssertServesAsync(host),
                HostAuthentication.RunAsync(host.Admin.SubmitAsync, options),
                HostAuthentication.RunAsync(host.Io[0].SubmitAsync, options)
            );
            await AssertServesAsync(host);
        });

    [Fact]
    public void NoQueueServesACommandBeforeItHasAuthenticated() =>
        Run(async () =>
        {
            NvmeHostOptions options = Host(Chap);
            var connect = new ConnectRequest(_target.Name, Chap, options.HostId);
            using HostQueue admin = await HostQueue.OpenAsync(Dial(null), options);
            Assert.NotEqual(0u, (await admin.ConnectAsync(connect)).Result & ConnectRequest.AuthenticationRequired);
            await AssertServesNothingAsync(admin);
            Assert.Empty((await _world.Store.GetAsync(_target.Volume)).Openers.All);

            // A stranger who has guessed the controller's id gets nothing of it, and does not disturb it.
            using NvmeHost host = await ConnectAsync(options);
            using HostQueue io = await HostQueue.OpenAsync(Dial(null), options);
            await io.ConnectAsync(connect with { QueueId = 1, ControllerId = host.ControllerId });
            await AssertServesNothingAsync(io);
            await Assert.ThrowsAsync<AuthenticationException>(() =>
                HostAuthentication.RunAsync(io.SubmitAsync, options with { Secret = s_controllerSecret })
            );
            await io.Closed;
            await AssertServesAsync(host);
        });

    [Fact]
    public void AHostThatFailsToAuthenticateAgainLosesItsController() =>
        Run(async () =>
        {
            using NvmeHost host = await ConnectAsync(Host(Chap));
            await Assert.ThrowsAsync<AuthenticationException>(() =>
                HostAuthentication.RunAsync(host.Admin.SubmitAsync, Host(Chap) with { Secret = s_controllerSecret })
            );
            await Task.WhenAll(host.Admin.Closed, host.Io[0].Closed);
            await ReportedAsync("its key is wrong");
        });

    [Theory]
    [InlineData(Plain)]
    [InlineData(Chap)]
    [InlineData(Tls)]
    public void AHostStaysConnectedWhenItGetsNewKeys(string name) =>
        Run(async () =>
        {
            using NvmeHost host = await ConnectAsync(
                Host(name),
                name == Tls ? KeyOf(s_shortKey, Tls, _target.Name) : null
            );
            TargetHost changed = new(name, Secret: DhChapKey.Generate().Text, TlsKey: NvmeTlsKey.Generate().Text);
            _world.Directory.Put(_target with { Hosts = [changed] });
            await AssertServesAsync(host);
            _world.Directory.Put(_target with { Hosts = [new(Both)] });
            await host.Admin.Closed;
        });

    // Linux authenticates again at each key that is written to it, and so has one old and one new key in between.
    [Fact]
    public void AConnectedHostTakesItsNewKeysOneAfterTheOtherAndTheOldOneEnds() =>
        Run(async () =>
        {
            NvmeHostOptions old = Host(Chap) with { ControllerSecret = s_controllerSecret };
            NvmeHostOptions half = old with { ControllerSecret = DhChapKey.Generate() };
            NvmeHostOptions whole = half with { Secret = DhChapKey.Generate() };
            using NvmeHost host = await ConnectAsync(old);
            TargetHost changed = new(Chap, Secret: whole.Secret.Text, TargetSecret: half.ControllerSecret.Text);
            _world.Directory.Put(_target with { Hosts = [changed] });
            foreach (NvmeHostOptions keys in new[] { half, whole })
            {
                await HostAuthentication.RunAsync(host.Admin.SubmitAsync, keys);
                await HostAuthentication.RunAsync(host.Io[0].SubmitAsync, keys);
                await AssertServesAsync(host);
            }

            await Assert.ThrowsAsync<AuthenticationException>(() =>
                HostAuthentication.RunAsync(host.Admin.SubmitAsync, half)
            );
        });

    [Fact]
    public void AHostThatReconnectsWithAnOldKeyIsRefusedSoThatItTriesAgain() =>
        Run(async () =>
        {
            NvmeHostOptions options = Host(Chap);
            _world.Directory.Put(_target with { Hosts = [new(Chap, Secret: DhChapKey.Generate().Text)] });
            List<NvmeCompletion> answers = [];
            using (HostQueue admin = await HostQueue.OpenAsync(Dial(null), options))
            {
                await admin.ConnectAsync(new ConnectRequest(_target.Name, Chap, options.HostId));
                await Assert.ThrowsAsync<IOException>(() => HostAuthentication.RunAsync(SubmitAsLinuxAsync, options));
                await AssertServesNothingAsync(admin);

                // Linux repeats a command that has failed, and then gives up this try.
                async ValueTask<NvmeCompletion> SubmitAsLinuxAsync(NvmeCommand command, Memory<byte> data)
                {
                    for (answers.Clear(); answers.Count < 6; )
                    {
                        answers.Add(await admin.SubmitAsync(command, data));
                        if (answers[^1].Status == NvmeStatus.Success)
                        {
                            return answers[^1];
                        }
                    }

                    throw new IOException("the command has failed");
                }
            }

            Assert.All(answers, answer => Assert.True(answer.MayRetry));
            await ReportedAsync("its key is wrong");
        });

    [Fact]
    public void ASecretThatIsReplacedAfterConnectOpensNothing() =>
        Run(async () =>
        {
            NvmeHostOptions options = Host(Chap);
            using HostQueue admin = await HostQueue.OpenAsync(Dial(null), options);
            await admin.ConnectAsync(new ConnectRequest(_target.Name, Chap, options.HostId));
            _world.Directory.Put(_target with { Hosts = [new(Chap, Secret: DhChapKey.Generate().Text)] });
            await Assert.ThrowsAnyAsync<Exception>(() => HostAuthentication.RunAsync(admin.SubmitAsync, options));
            await ReportedAsync("has changed while");
        });

    [Fact]
    public void EveryFormOfATlsKeyWorksBesidePlainConnections() =>
        Run(async () =>
        {
            using NvmeHost plain = await ConnectAsync(Host(Plain));
            foreach ((string name, NvmeTlsKey key) in new[] { (Tls, s_shortKey), (Both, s_longKey) })
            {
                foreach (LabelEncoding encoding in Enum.GetValues<LabelEncoding>())
                {
                    for (int version = 0; version <= 1; version++)
                    {
                        PreSharedKey derived = key.Derive(new(version, key.SuiteHash(), name, _target.Name), encoding)!;
                        using NvmeHost host = await ConnectAsync(Host(name), derived);
                        await AssertServesAsync(host);
                    }
                }
            }

            await AssertServesAsync(plain);
        });

    // Debian 13's tlshd does this.
    [Fact]
    public void AKeyForSha384MayBeUsedWithSha256() =>
        Run(async () =>
        {
            PreSharedKey key = KeyOf(s_longKey, Both, _target.Name) with { Hash = HashAlgorithmName.SHA256 };
            using NvmeHost host = await ConnectAsync(Host(Both), key);
            await AssertServesAsync(host);
        });

    [Fact]
    public void AHostWithATlsKeyIsRefusedWithoutTls() =>
        Run(async () =>
        {
            await AssertInvalidHostAsync(Host(Tls), null);
            await ReportedAsync("must connect with TLS");
        });

    [Fact]
    public void ATlsKeyOpensNothingForAnotherHostOrSubsystem() =>
        Run(async () =>
        {
            Target other = await _world.AddTargetAsync("other", TargetProtocol.Nvme, _target.Hosts);
            PreSharedKey key = KeyOf(s_shortKey, Tls, _target.Name);
            await AssertInvalidHostAsync(Host(Both), key);
            await AssertInvalidHostAsync(Host(Plain), key);
            await AssertInvalidHostAsync(Host(Tls) with { SubsystemName = other.Name }, key);
            await AssertInvalidHostAsync(Host(Tls), KeyOf(s_shortKey, Tls, ConnectRequest.DiscoveryName));
        });

    [Fact]
    public void AWrongTlsKeyAndAnUnknownNameGetTheSameAlert() =>
        Run(async () =>
        {
            PreSharedKey right = KeyOf(s_shortKey, Tls, _target.Name);
            PreSharedKey[] wrong =
            [
                right with
                {
                    Secret = new byte[32],
                },
                right with
                {
                    Identity = "who\nis this",
                },
                KeyOf(s_shortKey, Plain, _target.Name),
                KeyOf(s_longKey, Both, _target.Name) with
                {
                    Secret = KeyOf(s_longKey, Tls, _target.Name).Secret,
                    Hash = right.Hash,
                },
                right with
                {
                    Hash = KeyOf(s_longKey, Both, _target.Name).Hash,
                },
                KeyOf(s_shortKey, Tls, "nqn.2026-01.test:none"),
            ];
            foreach (PreSharedKey key in wrong)
            {
                IByteStream? stream = null;
                await Assert.ThrowsAsync<IOException>(() =>
                    HostQueue.OpenAsync(handler => stream = Dial(key)(handler), Host(Tls))
                );
                Assert.Contains("decrypt error", ((TlsStream)stream!).Failure, StringComparison.Ordinal);
            }

            await ReportedAsync("unknown or wrong (identity 'who?is this')");
        });

    [Fact]
    public void ATlsKeyThatChangesAfterTheHandshakeNoLongerConnects() =>
        Run(async () =>
        {
            using HostQueue queue = await HostQueue.OpenAsync(Dial(KeyOf(s_shortKey, Tls, _target.Name)), Host(Tls));
            _world.Directory.Put(_target with { Hosts = [new(Tls, TlsKey: NvmeTlsKey.Generate().Text)] });
            NvmeCompletion answer = await queue.ConnectAsync(new ConnectRequest(_target.Name, Tls, Guid.NewGuid()));
            Assert.Equal(NvmeStatus.ConnectInvalidHost, answer.Status);
        });

    [Theory]
    [InlineData(Plain, false, 2, 0)]
    [InlineData(Tls, false, 1, 2)]
    [InlineData(Tls, true, 1, 2)]
    public void DiscoverySaysWhetherTlsIsRequired(string name, bool usesTls, int requirement, int securityType) =>
        Run(async () =>
        {
            using NvmeHost host = await ConnectAsync(
                new NvmeHostOptions(ConnectRequest.DiscoveryName, name),
                usesTls ? KeyOf(s_shortKey, name, ConnectRequest.DiscoveryName) : null
            );
            byte[] log = await host.GetLogAsync(LogPage.Discovery, 8192);
            byte[] entry = log.Chunk(1024).Skip(1).First(one => one[2] == 2); // SUBTYPE: an NVM subsystem
            Assert.Equal((requirement, securityType), (entry[3] & 3, entry[768]));
        });

    [Fact]
    public void NoDamagedClientHelloProvesAKey() =>
        Run(async () =>
        {
            PreSharedKey key = KeyOf(s_shortKey, Tls, _target.Name);
            byte[] hello = await FirstRecord.OfAsync(
                _world.Loop,
                new TlsLayer(_world.Loop, _context, StreamOptions.Default) { SharedKey = key }
            );
            Assert.True(ClientHello.Read(hello)!.Proves(key));
            for (int seed = 0; seed < 5000; seed++)
            {
                var random = new Random(seed);
                byte[] damaged = [.. hello];
                damaged[seed % hello.Length] ^= (byte)random.Next(1, 256);
                Array.Resize(ref damaged, seed % 7 == 0 ? random.Next(hello.Length) : hello.Length);
                Assert.False(ClientHello.Read(damaged)?.Proves(key) ?? false, $"seed {seed}");
            }
        });

    private static PreSharedKey KeyOf(NvmeTlsKey key, string host, string subsystem) =>
        key.Derive(new PskIdentity(1, key.SuiteHash(), host, subsystem), LabelEncoding.Standard)!;

    private async Task AssertServesAsync(NvmeHost host)
    {
        var written = new byte[128 << 10];
        var read = new byte[written.Length];
        _random.NextBytes(written); // differs from what an earlier call left in these blocks
        Assert.Equal(NvmeStatus.Success, (await host.WriteAsync(8, written)).Status);
        Assert.Equal(NvmeStatus.Success, (await host.ReadAsync(8, read)).Status);
        Assert.True(written.AsSpan().SequenceEqual(read));
    }

    private static async Task AssertServesNothingAsync(HostQueue queue)
    {
        IEnumerable<NvmeCommand> commands = Enumerable
            .Range(0, 256)
            .Where(opcode => opcode != NvmeCommand.FabricsOpcode)
            .Select(opcode => new NvmeCommand { Opcode = (byte)opcode, Namespace = 1 })
            .Append(
                new NvmeCommand { Opcode = NvmeCommand.FabricsOpcode, Namespace = (uint)FabricsCommand.PropertyGet }
            )
            .Append(
                new NvmeCommand { Opcode = NvmeCommand.FabricsOpcode, Namespace = (uint)FabricsCommand.PropertySet }
            );
        foreach (NvmeCommand command in commands)
        {
            Assert.Equal(NvmeStatus.AuthenticationRequired, (await queue.SubmitAsync(command)).Status);
        }
    }

    private async Task AssertInvalidHostAsync(NvmeHostOptions options, PreSharedKey? key)
    {
        var refusal = await Assert.ThrowsAsync<NvmeCommandException>(() => ConnectAsync(options, key));
        Assert.Equal(NvmeStatus.ConnectInvalidHost, refusal.Completion.Status);
    }

    private async Task ReportedAsync(string text)
    {
        while (!_problems.Any(problem => problem.Contains(text, StringComparison.Ordinal)))
        {
            await Task.Delay(1);
        }
    }

    private NvmeHostOptions Host(string name) => new(_target.Name, name) { Secret = s_secret };

    private Task<NvmeHost> ConnectAsync(NvmeHostOptions options, PreSharedKey? key = null) =>
        NvmeHost.ConnectAsync(_world.Loop, Dial(key), options);

    private Func<IStreamHandler, IByteStream> Dial(PreSharedKey? key) =>
        key is null
            ? handler => StreamSocket.Connect(_world.Loop, _address, handler)
            : handler =>
                new TlsLayer(_world.Loop, _context, StreamOptions.Default) { SharedKey = key }.Connect(
                    Dial(null),
                    handler
                );

    private void Run(Func<Task> test) =>
        _world.OnLoop(async () =>
        {
            await test();
            return true;
        });
}
