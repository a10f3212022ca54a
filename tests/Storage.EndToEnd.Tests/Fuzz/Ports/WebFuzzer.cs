using System.Buffers.Text;
using System.Text;
using System.Text.Json.Nodes;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>Sessions with the daemons' web ports: metrics, the dashboard's pages, forms and transfers, and what a
/// mirror's peer asks.</summary>
internal sealed class WebFuzzer(FuzzedCluster cluster, string invitation) : IFuzzer
{
    private const string Pages =
        "/ /machines /osd /pgs /pg /volumes /volume /buckets /bucket /users /s3-users /settings /log /alerts /faults "
        + "/pool /pools /osds /backups /mirrors /usage /rehearse "
        + "/shares /targets /target /jobs /protection /schedules /api "
        + "/site.css /site.js /icon.svg /login /object";

    // Names, each with its usual values.
    private const string Parameters =
        "id=0,1.0 name=bystander,object bucket=bystander after=a from=1 by=name prefix=o q=o span=1h,60 job=1 "
        + "sort=Name,-Used month=2027-01 change=upgrade";
    private const string Fields =
        "id=1-none node=host1 "
        + "user=admin password=a back=/ osd=100 name=own volume=own "
        + "snapshot=own@a size=4096 bucket=own key=a owner=own "
        + "code=OSD_DOWN time=1";

    // Each starts a process. None of them can harm the bystander, whatever its fields hold.
    private const string Verbs =
        "osd safe-to-destroy,volume create,volume resize,volume clone,volume snapshot create,volume snapshot rm,"
        + "volume trash restore,prove volume,s3 bucket create,s3 bucket rm-object,s3 user info,"
        + "health mute,health unmute,job cancel,volume detach";

    private static readonly string s_secret = new('5', 64);

    public static async Task<WebFuzzer> CreateAsync(FuzzedCluster cluster)
    {
        // After its prefix the token has a checksum and a version, then JSON.
        string token = (await cluster.StorageAsync("mirror", "peer", "create")).Trim();
        byte[] content = Base64Url.DecodeFromChars(token.AsSpan(token.IndexOf('.', StringComparison.Ordinal) + 1));
        var fuzzer = new WebFuzzer(cluster, (string)JsonNode.Parse(content.AsSpan(5))!["secret"]!);
        HttpCall join = MirrorCall(cluster.PortOf("dashboard"), "join", fuzzer.Invitation, fuzzer.Peer);
        Assert.Equal(200, (await join.SendAsync()).Status);
        return fuzzer;
    }

    private string Invitation => invitation;

    private string Peer =>
        $$"""
            {"site":{"fsid":"00000000-0000-0000-0000-000000000001","name":"peer","root":"",
            "addresses":["127.0.0.1:{{cluster.SinkPort}}"],"are_fixed":true},
            "secret":"{{s_secret}}","sends":true,"receives":true,"limit":0}
            """;

    public async Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        int port = random.Pick(cluster.WithRole("mon")).WebPort;
        HttpAnswer login = await new HttpCall(port, "POST", "/login")
            .WithForm([("user", "admin"), ("password", (string)cluster.Endpoints["dashboard_password"]!)])
            .SendAsync();
        string cookie = login.Find("(?i)set-cookie: ([^;]*)") ?? throw new IOException($"no login: {login.Text}");
        for (int i = 0; i < 40; i++)
        {
            HttpCall call = random.Next(20) switch
            {
                < 2 => Metrics(random),
                < 6 => Mirror(random, port),
                < 9 => Form(random, port),
                9 => Upload(random, port),
                _ => Page(random, port),
            };
            call.With("cookie", random.Mostly(cookie, 20));
            if (random.OneIn(8))
            {
                call.With(random.Word("origin content-type range accept-encoding if-none-match"), random.Text());
            }

            await call.FuzzAsync(session);
        }
    }

    private static HttpCall MirrorCall(int port, string what, string secret, string json) =>
        new HttpCall(port, "POST", $"/mirror/{what}") { Body = [1, .. Encoding.UTF8.GetBytes(json)] }.With(
            "authorization",
            $"Bearer {secret}"
        );

    private static HttpCall Page(Extremes random, int port)
    {
        string path = random.OneIn(20) ? "/" + Uri.EscapeDataString(random.Text()) : random.Word(Pages);
        var call = new HttpCall(port, random.OneIn(20) ? random.Word("HEAD POST DELETE OPTIONS") : "GET", path);
        foreach (string field in Parameters.Split(' '))
        {
            string[] parts = field.Split('=', ',');
            for (int times = random.Pick(0, 1, 1, 1, 1, 1, 1, 2); times > 0; times--)
            {
                call.Query.Add((parts[0], random.Mostly(random.Pick(parts[1..]), parts[0] == "id" ? 2 : 5)));
            }
        }

        return call;
    }

    private static HttpCall Form(Extremes random, int port)
    {
        bool runs = random.OneIn(25);
        List<(string, string)> fields =
        [
            ("verb", runs ? random.Pick(Verbs.Split(',')) : random.Pick("volume rm", "osd out", random.Text())),
        ];
        foreach (string field in Fields.Split(' '))
        {
            string[] parts = field.Split('=');
            fields.Add((parts[0], random.Mostly(parts[1], 4)));
        }

        fields.AddRange(Enumerable.Range(0, random.OneIn(10) ? random.Length(5000) : 0).Select(i => ($"f{i}", "")));
        HttpCall call = new HttpCall(port, "POST", random.Word("/change /change /login")).WithForm(fields);
        return random.OneIn(8)
            ? call.With(
                "content-type",
                random.Pick(
                    "",
                    "text/plain",
                    "multipart/form-data",
                    "multipart/form-data; boundary=a",
                    "application/x-www-form-urlencoded; charset=utf-7"
                )
            )
            : call;
    }

    private static HttpCall Upload(Extremes random, int port)
    {
        var call = new HttpCall(port, "PUT", random.OneIn(20) ? "/image" : "/object")
        {
            Body = random.Bytes(random.Length(20_000)),
        };
        call.Query.AddRange(("bucket", random.Mostly(Bystander.Name)), ("name", random.Mostly("upload", 2)));
        return call;
    }

    private HttpCall Metrics(Extremes random)
    {
        var call = new HttpCall(
            random.Pick(cluster.Daemons).WebPort,
            random.Word("GET GET HEAD POST"),
            random.Word("/metrics /metrics/ceph /metrics/targets /mirror /")
        );
        call.Query.Add(("cluster", random.Mostly("leader", 2)));
        return call;
    }

    private HttpCall Mirror(Extremes random, int port)
    {
        (string what, string json) = random.Pick(
            ("join", Peer),
            ("state", "\"\""),
            ("changes", """{"mirror":"volumes/a","volume":"a","moment":"a","since":"b","start":0}"""),
            ("other", "{}")
        );
        string secret = random.Mostly(what == "join" ? invitation : s_secret, 10);
        return MirrorCall(port, what, secret, new Documents(random).Spoil(json, kept: "addresses"));
    }
}
