using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Core;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Fuzz.Tests.Input;

/// <summary>What clients, OSDs and other monitors say to a monitor.</summary>
/// <param name="random">The session's.</param>
/// <param name="map">The cluster's.</param>
/// <param name="admin">Makes the requests that a monitor passes on.</param>
/// <param name="sink">The only address that a message may name.</param>
internal sealed class MonitorMessages(Extremes random, ClusterMap map, AdminRequests admin, NodeAddress sink)
{
    public PeerMessage OfClient() =>
        random.Next(9) switch
        {
            8 => Spoil(new PeerMessage(MessageType.MonitorCall, SomeCall().Encode())),
            0 => new PeerMessage(MessageType.MonitorPing, random.Bytes(random.Length(100))),
            2 when random.OneIn(2) => Spoil(
                PeerMessage.Of(
                    MessageType.ClusterTime,
                    new TimeQuestion(
                        TimeSpan.FromSeconds(random.Next(100)),
                        TimeSpan.FromDays(random.Next(-2, 3)),
                        TimeSpan.FromDays(random.Next(-400_000, 400_000))
                    ).Encode
                )
            ),
            1 or 2 => Spoil(PeerMessage.Of(MessageType.NewestEpoch, body => Numbered(body))),
            4 => PeerMessage.Of(
                MessageType.GatewayReport,
                new GatewayReport(random.Mostly($"nbd.other{random.Next(4)}"), sink.Host, $"{sink}", random.Text(300))
                {
                    Level = (byte)random.Mostly(FormatLevel.Newest),
                    IsStopping = random.OneIn(2),
                }.Encode
            ),
            3 => new PeerMessage((MessageType)random.Next(0x100, 0x400), []),
            5 => random.OneIn(2)
                ? BadLinks()
                : Spoil(PeerMessage.Of(MessageType.MapSubscribe, new MapClaim(SomeStamp()).Encode)),
            _ => Spoil(PeerMessage.Of(MessageType.MapSubscribe, new MapSubscribe(SomeEpoch()).Encode)),
        };

    private MonitorCall SomeCall()
    {
        string name = random.Word("DataHealth AuditReport");
        MethodDescriptor method = AdminRequests.Methods.FirstOrDefault(one => one.Name == name && !random.OneIn(4))
            ?? random.Pick([.. AdminRequests.Methods]);
        return new MonitorCall((ulong)random.Number(), method.Name, admin.Make(method).ToByteArray());
    }

    public PeerMessage OfOsd(OsdId self, Guid disk)
    {
        Epoch upFrom = random.OneIn(4) ? SomeEpoch() : map.FindOsd(self)?.UpFrom ?? Epoch.None;
        OsdId other = SomeOsd();
        return random.Next(12) switch
        {
            // Never damaged, because it holds an address.
            0 => PeerMessage.Of(
                MessageType.OsdBoot,
                new OsdBoot(self, disk, (ulong)random.Number(), sink, SomeEpoch()).Encode
            ),
            1 or 2 => Spoil(
                PeerMessage.Of(
                    MessageType.OsdFailure,
                    new OsdFailure(
                        other,
                        map.FindOsd(other)?.UpFrom ?? SomeEpoch(),
                        SomeEpoch(),
                        random.OneIn(4),
                        (int)random.Number(),
                        random.OneIn(4)
                    ).Encode
                )
            ),
            3 => Spoil(PeerMessage.Of(MessageType.OsdAlive, new OsdAlive(self, upFrom, SomeEpoch()).Encode)),
            4 or 5 => Spoil(
                PeerMessage.Of(
                    MessageType.PgTempRequest,
                    new PgTempRequest(self, SomeGroup(), SomeOsds(), SomeEpoch()).Encode
                )
            ),
            6 => Spoil(
                PeerMessage.Of(random.Pick(MessageType.PgCommandReply, MessageType.PgQueryReply), body =>
                    AnswerTo(body, (ulong)random.Next(5))
                )
            ),
            7 => BadLinks(),
            _ => Spoil(PeerMessage.Of(MessageType.OsdStatistics, Statistics(self).Encode)),
        };
    }

    /// <summary>An OSD's answer to an order or a query.</summary>
    public void AnswerTo(WireWriter body, ulong request)
    {
        body.WriteByte(1);
        body.WriteUInt64(request);
        body.WriteBoolean(!random.OneIn(4));
        body.WriteString(
            new Documents(random).Spoil(
                """{"operations":[{"osd":1,"seconds":1,"waits_for":[1]}],"total":1,"state":"active"}"""
            )
        );
    }

    /// <param name="self">The sender.</param>
    /// <param name="to">The receiver.</param>
    /// <param name="term">The term that Raft messages are about.</param>
    /// <param name="osd">In whose name reports are passed on.</param>
    public PeerMessage OfMonitor(ulong self, ulong to, ulong term, OsdId osd)
    {
        switch (random.Next(8))
        {
            case 0:
                PeerMessage inner = OfOsd(osd, Guid.Empty);
                var origin = new PeerIdentity((EntityKind)random.Mostly(2), (ulong)osd.Value, (ulong)random.Number());
                return PeerMessage.Of(
                    MessageType.MonitorForward,
                    new MonitorForward(origin, Principal.Anybody, inner.Type, inner.Body).Encode
                );
            case 1:
                MethodDescriptor method = random.Pick([.. AdminRequests.Methods]);
                var id = new RequestId((ulong)random.Number(), (ulong)random.Number());
                byte[] request = admin.Make(method).ToByteArray();
                string name = random.OneIn(10) ? random.Text() : method.Name;
                return PeerMessage.Of(
                    MessageType.AdminRequest,
                    new AdminRequestMessage((ulong)random.Number(), id, Principal.Anybody, name, request).Encode
                ) with
                {
                    Note = name,
                };
            case 2:
                return Spoil(PeerMessage.Of(random.Pick(MessageType.MonitorClock, MessageType.MonitorReach), Numbered));
            case 3:
                return PeerMessage.Of(MessageType.RaftPart, body =>
                {
                    body.WriteByte(1);
                    body.WriteInt32((int)random.Number());
                    body.WriteInt32((int)random.Mostly(0));
                    body.WriteRaw(random.Bytes(random.Length(1000)));
                });
            case 4:
                // Like a leader, a monitor is believed when it says what is committed. So this one has applied nothing.
                var bulletin = new MonitorBulletin(
                    (ulong)random.Number(),
                    default,
                    SomeStamp(),
                    random.OneIn(4),
                    (MonitorAilments)random.Next(256),
                    (int)random.Number(),
                    random.Text()
                );
                PeerMessage whole = PeerMessage.Of(MessageType.MonitorBulletin, bulletin.Encode);
                return random.OneIn(4) ? whole with { Body = whole.Body[..random.Next(whole.Body.Length)] } : whole;
            default:
                RaftMessage raft = Raft(self, to, term);
                return PeerMessage.Of(MessageType.Raft, body => RaftMessageCodec.Write(body, raft)) with
                {
                    Note = raft.ToString(),
                };
        }
    }

    // Raft believes a leader of the present term or a later one, whatever it says. So what only leaders send comes with
    // a term that is over, or that no cluster can have reached.
    private RaftMessage Raft(ulong self, ulong to, ulong term)
    {
        var kind = (RaftMessageKind)random.Next(1, 11);
        bool isOfLeader =
            kind is RaftMessageKind.Append or RaftMessageKind.Heartbeat or RaftMessageKind.InstallSnapshot;
        ulong absurd = ulong.MaxValue - (ulong)random.Pick(0, 1, long.MaxValue);
        return new RaftMessage
        {
            Kind = kind,
            From = new NodeId(self),
            To = new NodeId((ulong)random.Mostly((long)to, 20)),
            Term =
                random.OneIn(4) ? absurd
                : isOfLeader ? 0
                : term,
            Index = (ulong)random.Number(),
            LogTerm = (ulong)random.Number(),
            Commit = (ulong)random.Number(),
            RejectHint = (ulong)random.Number(),
            Context = (ulong)random.Number(),
            Reject = random.OneIn(2),
            Transfer = random.OneIn(4),
        };
    }

    private void Numbered(WireWriter body)
    {
        body.WriteByte(1);
        body.WriteInt64(random.Number());
    }

    private PeerMessage Spoil(PeerMessage message) =>
        random.OneIn(10) ? message with { Body = random.Damage(message.Body) } : message;

    private Epoch SomeEpoch() => new((uint)random.Mostly(map.Epoch.Value, 3));

    private MapStamp SomeStamp() => new(SomeEpoch(), random.Number(), (ulong)random.Number());

    private PeerMessage BadLinks() =>
        Spoil(
            new PeerMessage(
                MessageType.LinkReport,
                new LinkReport(
                    random.Mostly(""),
                    [.. SomeOsds().Select(osd => (osd, (LinkCondition)random.Mostly(random.Next(1, 5))))]
                ).Encode()
            )
        );

    private OsdId SomeOsd() => new((int)random.Mostly(random.Next(4)));

    private OsdId[] SomeOsds() =>
        [.. Enumerable.Range(0, random.OneIn(10) ? random.Length(2000) : random.Next(4)).Select(_ => SomeOsd())];

    private PgId SomeGroup() => new(random.Mostly(random.Next(1, 3)), (uint)random.Mostly(random.Next(4)));

    private long Figure() => random.Mostly(random.Next(1 << 20), 3);

    private OsdStatistics Statistics(OsdId self) =>
        new(
            self,
            SomeEpoch(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            [.. Enumerable.Range(0, random.Length(16)).Select(_ => GroupStatistics(self))],
            (int)Figure(),
            random.Text()
        )
        {
            RoomBytes = Figure(),
            Pools = [(SomeGroup().Pool, Figure()), (SomeGroup().Pool, Figure())],
            Compression = [(SomeGroup().Pool, Figure(), Figure())],
            Level = (byte)random.Mostly(FormatLevel.Newest),
            CommitLatency = new TimeSpan(Figure()),
            Traffic = new Dictionary<long, Traffic>
            {
                [SomeGroup().Pool] = new(Figure(), Figure(), Figure(), Figure(), new(Figure()), new(Figure())),
            },
            RecoveryObjects = Figure(),
            Device = random.Text(),
            Database = new DatabaseSpace(Figure(), Figure(), Figure(), (DatabaseState)random.Next(4)),
            Disks = [new DiskHealth(random.Text(), (DiskCondition)random.Next(4), random.Text())],
            Devices = [SomeDevice(), SomeDevice()],
        };

    private DeviceReport SomeDevice()
    {
        var figures = new DeviceFigures
        {
            Bytes = Figure(),
            Busy = new(Figure()),
            LongestStall = new(Figure()),
        };
        figures.Add((DeviceRequestKind)random.Next(4), new RequestTimes(Figure(), new(Figure())));
        return new DeviceReport((DeviceRole)random.Next(5), random.Text(), figures, new(Figure()));
    }

    private PgStatistics GroupStatistics(OsdId self) =>
        new(
            SomeGroup(),
            random.Mostly(random.Word("active+clean active+degraded peering active+recovering+inconsistent")),
            SomeOsds(),
            random.OneIn(4) ? SomeOsds() : [self, .. SomeOsds()],
            new PgVersion(SomeEpoch(), (ulong)Figure()),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure(),
            Figure()
        )
        {
            PurgedSnapshots = SnapshotIntervals.Of(1 + ((ulong)Figure() % SnapshotIntervals.LargestId)),
            SnapshotsToTrim = Figure(),
            LastScrub = Figure(),
            LastDeepScrub = Figure(),
            Proof = new PgProof((ProofState)random.Mostly(random.Next(5)), Figure(), Figure(), SomeEpoch()),
        };
}
