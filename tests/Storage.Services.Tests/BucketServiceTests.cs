using System.Reflection;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Messaging;
using Storage.S3.Authentication;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The services of buckets, S3 users, KMS keys and other stores, on a cluster in memory.</summary>
public sealed class BucketServiceTests
{
    private const string Policy =
        """{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}""";

    private static readonly Caller s_self = Caller.Self;

    private readonly MemoryObjectClient _cluster = new("s3.index", "s3.data");
    private readonly ClusterServices _services;

    public BucketServiceTests() =>
        _services = new ClusterServices(
            new ServiceContext
            {
                Store = new VolumeStore(_cluster, TimeProvider.System, new Random(1), null!),
                SharedClient = _cluster,
                Admin = () => new MonitorsWithoutProviders(),
                Name = "test",
            }
        );

    private S3UserService Users => _services.S3Users;

    private BucketService Buckets => _services.Buckets;

    // Gateways never run in these tests, so nothing connects to the address.
    private static AddS3RemoteRequest Remote(string name) =>
        new()
        {
            Name = name,
            Url = "http://other.test:9000",
            AccessKey = "key",
            SecretKey = "hidden",
        };

    [Theory]
    [InlineData("volumes rw")]
    [InlineData("cluster rw")]
    public async Task EveryOperationRefusesAnIdentityWithoutTheRightBeforeItReadsAnything(string rights)
    {
        Caller stranger = Identity(rights);
        List<Func<Task>> calls = [.. AllCalls(stranger, _ => { })];
        Assert.Equal(34, calls.Count);
        var link = new ObjectLink(new Uri("http://s3.test"), "us-east-1", "photos", "k", TimeSpan.FromHours(1));
        calls.Add(() => Buckets.ShareAsync(link, stranger, default));
        calls.Add(() => Buckets.FindPublicAddressAsync(stranger, default));
        foreach (Func<Task> call in calls)
        {
            Assert.Equal(ErrorCode.NotPermitted, await CodeAsync(call));
        }

        Assert.Equal(0, _cluster.Operations + _cluster.Listings);
    }

    [Fact]
    public async Task AGivenKeyIsTakenOnceAndItsSecretIsNotShown()
    {
        await Users.CreateAsync(new() { Id = "alice" }, s_self, default);
        await Users.CreateAsync(new() { Id = "bob" }, s_self, default);
        var given = new CreateS3KeyRequest
        {
            User = "alice",
            AccessKey = "a/1",
            SecretKey = "pass wörd",
        };
        Assert.False((await GiveAsync(given)).HasSecretKey);
        await GiveAsync(given);
        Assert.DoesNotContain("pass", Rpc.Admin.AuditText.Describe("api", "", given).Details, StringComparison.Ordinal);

        Assert.Equal(ErrorCode.Exists, await CodeAsync(() => GiveAsync(new(given) { User = "bob" })));
        Assert.Equal(ErrorCode.Exists, await CodeAsync(() => GiveAsync(new(given) { SecretKey = "another one" })));
        Assert.Equal(ErrorCode.NotFound, await CodeAsync(() => GiveAsync(new(given) { User = "eve" })));
        Assert.Equal(ErrorCode.Invalid, await CodeAsync(() => GiveAsync(new(given) { AccessKey = "a,b" })));
        Assert.Equal(ErrorCode.Invalid, await CodeAsync(() => GiveAsync(new(given) { SecretKey = "two\nlines" })));
        Assert.Equal(ErrorCode.Invalid, await CodeAsync(() => GiveAsync(new() { User = "bob", AccessKey = "abc" })));

        var store = new UserStore(_cluster, new(), TimeProvider.System);
        Assert.Equal(given.SecretKey, await store.FindSecretAsync("a/1", default));
        Assert.Equal(2, (await store.FindAsync("alice", default))!.Keys.Length);
        Assert.Single((await store.FindAsync("bob", default))!.Keys);

        // So it is after bob's removal was cut off, and the key has passed to alice.
        await store.ChangeAsync("bob", bob => bob with { Keys = [new("a/1", "old secret")] }, default);
        await store.RemoveAsync("bob", default);
        Assert.Equal(given.SecretKey, await store.FindSecretAsync("a/1", default));

        Task<S3KeyPair> GiveAsync(CreateS3KeyRequest request) => Users.CreateKeyAsync(request, s_self, default);
    }

    [Fact]
    public async Task OnlyOperatorsNameAnAddressThatGatewaysWouldDial()
    {
        Caller gateway = Identity("s3 rw");
        await Users.CreateAsync(new() { Id = "alice" }, gateway, default);
        Assert.Equal(
            ErrorCode.NotPermitted,
            await CodeAsync(() => _services.S3Remotes.AddAsync(Remote("far"), gateway, default))
        );
        var import = new ImportBucketsRequest("http://other.test:9000", ["photos"], null!, "us-east-1");
        Assert.Equal(
            ErrorCode.NotPermitted,
            await CodeAsync(() => _services.BucketImports.ImportAsync(import, gateway, default).ToListAsync().AsTask())
        );
        await _services.S3Remotes.AddAsync(Remote("far"), Identity("admin"), default);
    }

    [Theory]
    [Trait("Length", "long")]
    [InlineData("", 1)]
    [InlineData("a\0/\n", 1)]
    [InlineData("\u20ac", 255)]
    [InlineData("x", 100_000)]
    public async Task NoTextInAFieldIsAnInternalError(string part, int times)
    {
        await CreateAsync("alice", "photos");
        string text = string.Concat(Enumerable.Repeat(part, times));
        foreach (int position in Enumerable.Range(0, 7))
        {
            foreach (Func<Task> call in AllCalls(s_self, request => Fill(request, position, text)))
            {
                Exception? failure = await Record.ExceptionAsync(call);
                Assert.False(
                    failure is not null && ServiceException.CodeOf(failure) == ErrorCode.Internal,
                    $"{failure}"
                );
            }
        }
    }

    [Fact]
    public async Task ARepeatedCreationGivesTheSameUserAndAnotherOneIsRefused()
    {
        var request = new CreateS3UserRequest
        {
            Id = "alice",
            Tenant = "acme",
            Email = "a@acme.test",
            Admin = true,
        };
        S3UserInfo user = await Users.CreateAsync(request, s_self, default);
        Assert.Equal(("acme$alice", true), (user.FullId, user.Admin));
        Assert.Equal(user, await Users.CreateAsync(request, s_self, default));
        request.Admin = false;
        Assert.Equal(ErrorCode.Exists, await CodeAsync(() => Users.CreateAsync(request, s_self, default)));
        (request.Admin, request.Exclusive) = (true, true);
        Assert.Equal(ErrorCode.Exists, await CodeAsync(() => Users.CreateAsync(request, s_self, default)));
    }

    [Fact]
    public async Task ASuspensionShowsInListsUntilItIsEnded()
    {
        S3UserInfo made = await Users.CreateAsync(new() { Id = "alice" }, s_self, default);
        var alice = new GetS3UserRequest { User = "alice" };
        Assert.False((await Users.SuspendAsync(alice, s_self, default)).HasSecretKey);
        Assert.True(Assert.Single((await Users.ListAsync(new(), s_self, default)).Users).Suspended);
        await Users.ResumeAsync(alice, s_self, default);
        S3UserInfo user = await Users.GetAsync(alice, s_self, default);
        Assert.Equal(
            (false, made.AccessKey, true),
            (user.Suspended, user.KeyStates[0].AccessKey, user.KeyStates[0].Active)
        );
        Assert.Equal(
            ErrorCode.NotFound,
            await CodeAsync(() => Users.SuspendAsync(new() { User = "bob" }, s_self, default))
        );
    }

    [Fact]
    public async Task ChangesThatAreCutOffAtAnyWriteEndWhenTheyAreRepeated()
    {
        bool wasCut = true;
        for (int write = 0; wasCut; write++)
        {
            string id = $"user{write}";
            var store = new UserStore(_cluster, new(), TimeProvider.System);
            wasCut = false;
            S3UserInfo user = await CutAsync(() =>
                Users.CreateAsync(new() { Id = id, Email = id + "@a.test" }, s_self, default)
            );
            Assert.Equal(id, await store.FindByEmailAsync(id + "@a.test", default));
            S3KeyPair pair = await CutAsync(() =>
                Users.CreateKeyAsync(new() { User = id, RequestId = "1" }, s_self, default)
            );
            Assert.Equal([user.Keys[0], pair], (await Users.GetAsync(new() { User = id }, s_self, default)).Keys);
            Assert.Equal(pair.SecretKey, await store.FindSecretAsync(pair.AccessKey, default));
            await CutAsync(() =>
                Users.RemoveKeyAsync(new() { User = id, AccessKey = user.AccessKey }, s_self, default)
            );
            Assert.Null(await store.FindSecretAsync(user.AccessKey, default));
            await CutAsync(() => Users.RemoveAsync(new() { User = id }, s_self, default));
            Assert.Null(await store.FindAsync(id, default));

            async Task<T> CutAsync<T>(Func<Task<T>> change)
            {
                int writes = 0;
                _cluster.Fault = (_, _, operation) =>
                    operation.IsWrite && writes++ >= write ? ResultCode.Blocklisted : ResultCode.Ok;
                wasCut |= await Record.ExceptionAsync(change) is not null;
                _cluster.Fault = null;
                return await change();
            }
        }
    }

    [Fact]
    public async Task OnlyWhatWouldStopAUsersClientsIsAnnounced()
    {
        Caller cautious = s_self with { Announce = outage => throw new OperatorException(outage.Effects[0]) };
        S3UserInfo alice = await Users.CreateAsync(new() { Id = "alice" }, s_self, default);
        await CreateAsync("bob", "photos");
        await Users.RemoveKeyAsync(new() { User = "alice", AccessKey = "NONE" }, cautious, default);
        await Users.RemoveAsync(new() { User = "nobody" }, cautious, default);
        await SetPolicyAsync(Policy);
        Assert.Equal(
            ErrorCode.NotFound,
            await CodeAsync(() => Users.SuspendAsync(new() { User = "nobody" }, cautious, default))
        );
        Assert.Equal(
            ErrorCode.Refused,
            await CodeAsync(() => Users.RemoveAsync(new() { User = "bob" }, cautious, default))
        );

        await CalledOffAsync(
            alice.AccessKey,
            Users.RemoveKeyAsync(new() { User = "alice", AccessKey = alice.AccessKey }, cautious, default)
        );
        await CalledOffAsync("all requests of alice", Users.RemoveAsync(new() { User = "alice" }, cautious, default));
        await CalledOffAsync("denies", SetPolicyAsync(Policy.Replace("Allow", "Deny", StringComparison.Ordinal)));
        await SetPolicyAsync(Policy);
        await CalledOffAsync("no longer allows", SetPolicyAsync(Policy + " "));
        await CalledOffAsync(
            "only this policy",
            Users.RemovePolicyAsync(new() { User = "alice", Name = "p" }, cautious, default)
        );
        Assert.Equal(alice.Keys, (await Users.GetAsync(new() { User = "alice" }, s_self, default)).Keys);
        S3PolicyPage kept = await Users.ListPoliciesAsync(new() { User = "alice" }, s_self, default);
        Assert.Equal(Policy, Assert.Single(kept.Policies).Document);

        Task SetPolicyAsync(string document) =>
            Users.SetPolicyAsync(
                new()
                {
                    User = "alice",
                    Name = "p",
                    Document = document,
                },
                cautious,
                default
            );

        static async Task CalledOffAsync(string warning, Task change) =>
            Assert.Contains(warning, (await Assert.ThrowsAsync<OperatorException>(() => change)).Message);
    }

    [Fact]
    public async Task ListsArePagedAndShowNoSecret()
    {
        string[] names = ["aaa", "bbb", "ccc", "ddd", "eee"];
        await Users.CreateAsync(new() { Id = "aaa" }, s_self, default);
        foreach (string name in names.Reverse())
        {
            await CreateAsync(name, name);
            await CreateAsync("aaa", name + "-2");
            await Users.SetPolicyAsync(
                new()
                {
                    User = "aaa",
                    Name = name,
                    Document = Policy,
                },
                s_self,
                default
            );
            await _services.KmsKeys.CreateAsync(new() { Id = name }, s_self, default);
            await _services.S3Remotes.AddAsync(Remote(name), s_self, default);
        }

        List<S3UserPage> users = await Pages.AllAsync(
            token => Users.ListAsync(new() { PageSize = 2, PageToken = token }, s_self, default),
            page => page.NextPageToken
        );
        Assert.Equal([2, 2, 1], users.Select(page => page.Users.Count));
        Assert.Equal(names, users.SelectMany(page => page.Users).Select(user => user.Id));
        Assert.DoesNotContain("secret", string.Concat(users), StringComparison.OrdinalIgnoreCase);
        List<BucketPage> buckets = await Pages.AllAsync(
            token => Buckets.ListAsync(new() { PageSize = 5, PageToken = token }, s_self, default),
            page => page.NextPageToken
        );
        Assert.Equal(
            names.SelectMany(name => new[] { name, name + "-2" }),
            buckets.SelectMany(page => page.Buckets).Select(bucket => bucket.Name)
        );
        List<S3UsagePage> usage = await Pages.AllAsync(
            token =>
                Users.ListUsageAsync(
                    new()
                    {
                        User = "aaa",
                        PageSize = 2,
                        PageToken = token,
                    },
                    s_self,
                    default
                ),
            page => page.NextPageToken
        );
        Assert.Equal(
            ["aaa", .. names.Select(name => name + "-2")],
            usage.SelectMany(page => page.Buckets).Select(one => one.Bucket)
        );
        List<S3PolicyPage> policies = await Pages.AllAsync(
            token =>
                Users.ListPoliciesAsync(
                    new()
                    {
                        User = "aaa",
                        PageSize = 2,
                        PageToken = token,
                    },
                    s_self,
                    default
                ),
            page => page.NextPageToken
        );
        Assert.Equal(names, policies.SelectMany(page => page.Policies).Select(policy => policy.Name));
        List<KmsKeyPage> keys = await Pages.AllAsync(
            token => _services.KmsKeys.ListAsync(new() { PageSize = 2, PageToken = token }, s_self, default),
            page => page.NextPageToken
        );
        Assert.Equal(names, keys.SelectMany(page => page.Keys).Select(key => key.Id));
        List<S3RemotePage> stores = await Pages.AllAsync(
            token => _services.S3Remotes.ListAsync(new() { PageSize = 2, PageToken = token }, s_self, default),
            page => page.NextPageToken
        );
        Assert.Equal(names, stores.SelectMany(page => page.Remotes).Select(store => store.Name));
        Assert.DoesNotContain("hidden", string.Concat(stores), StringComparison.Ordinal);
    }

    [Fact]
    public async Task RefusalsAboutBucketsHaveTheirCodes()
    {
        await CreateAsync("alice", "photos");
        await CreateAsync("alice", "photos");
        Assert.Equal(ErrorCode.Exists, await CodeAsync(() => CreateAsync("bob", "photos")));
        Assert.Equal(ErrorCode.Invalid, await CodeAsync(() => CreateAsync("bob", "Photos")));
        Assert.Equal(
            ErrorCode.NotFound,
            await CodeAsync(() => Users.SetQuotaAsync(new() { User = "carol" }, s_self, default))
        );
        Assert.Equal(
            ErrorCode.Refused,
            await CodeAsync(() => Users.RemoveAsync(new() { User = "alice" }, s_self, default))
        );
        Assert.Equal(
            ErrorCode.Invalid,
            await CodeAsync(() =>
                Buckets.SetQuotaAsync(
                    new()
                    {
                        Bucket = "photos",
                        Quota = new() { MaxObjects = -1 },
                    },
                    s_self,
                    default
                )
            )
        );
        await Users.CreateAsync(new() { Id = "carol" }, s_self, default);
        await Users.SetQuotaAsync(
            new()
            {
                User = "carol",
                Quota = new() { MaxBuckets = 0 },
            },
            s_self,
            default
        );
        Assert.Equal(ErrorCode.Full, await CodeAsync(() => CreateAsync("carol", "more")));

        var inside = new OperatorBuckets(_cluster, TimeProvider.System, NullLogger.Instance);
        await inside.PutAsync(new("photos", "alice"), "cat", new MemoryStream([1, 2, 3]), 3, default);
        BucketCount count = await Buckets.RecountAsync(new() { Bucket = "photos", Check = true }, s_self, default);
        Assert.Equal((1, 3, false), (count.Objects, count.Bytes, count.Differs));
        Assert.Equal(
            ErrorCode.Refused,
            await CodeAsync(() => Buckets.RemoveAsync(new() { Bucket = "photos" }, s_self, default))
        );
        foreach ((string key, bool exists) in ((string, bool)[])[("typo", false), ("cat", true), ("cat", false)])
        {
            var removal = new RemoveBucketObjectRequest { Bucket = "photos", Key = key };
            Assert.Equal(exists, (await Buckets.RemoveObjectAsync(removal, s_self, default)).ObjectRemoved);
        }

        await Buckets.RemoveAsync(new() { Bucket = "photos" }, s_self, default);
        await Buckets.RemoveAsync(new() { Bucket = "photos" }, s_self, default);
        Assert.Equal(
            ErrorCode.NotFound,
            await CodeAsync(() => Buckets.RemoveAsync(new() { Bucket = "photos", MustExist = true }, s_self, default))
        );
    }

    [Fact]
    public async Task ARepeatedRotationAddsOneSecret()
    {
        KmsKey key = await _services.KmsKeys.CreateAsync(new() { Id = "invoices" }, s_self, default);
        Assert.Equal(key, await _services.KmsKeys.CreateAsync(new() { Id = "invoices" }, s_self, default));
        var request = new RotateKmsKeyRequest { Id = "invoices", FromVersion = 1 };
        await _services.KmsKeys.RotateAsync(request, s_self, default);
        Assert.Equal(2, (await _services.KmsKeys.RotateAsync(request, s_self, default)).Version);
    }

    private static async Task<ErrorCode> CodeAsync(Func<Task> call) =>
        (await Assert.ThrowsAsync<ServiceException>(call)).Code;

    // Gives the text field at a position the text, and the others values that pass.
    private static void Fill(IMessage request, int position, string text)
    {
        foreach (
            FieldDescriptor field in request
                .Descriptor.Fields.InDeclarationOrder()
                .Where(field => field.FieldType == FieldType.String)
        )
        {
            string usual = field.Name switch
            {
                "bucket" => "photos",
                "url" => "http://other.test:9000",
                "document" => Policy,
                "month" => "2026-01",
                "page_token" or "tenant" => "",
                _ => "alice",
            };
            field.Accessor.SetValue(request, field.Index == position ? text : usual);
        }
    }

    // One call of each method that takes a message. Removals come last.
    private IEnumerable<Func<Task>> AllCalls(Caller caller, Action<IMessage> fill)
    {
        object[] services = [Buckets, _services.S3Identities, Users, _services.KmsKeys, _services.S3Remotes];
        foreach (
            (object service, MethodInfo method) in services
                .SelectMany(service => service.GetType().GetMethods().Select(method => (service, method)))
                .Where(one => one.method.Name.EndsWith("Async", StringComparison.Ordinal))
                .Where(one => one.method.GetParameters()[0].ParameterType.IsAssignableTo(typeof(IMessage)))
                .OrderBy(one => one.method.Name == "RemoveAsync")
        )
        {
            var request = (IMessage)Activator.CreateInstance(method.GetParameters()[0].ParameterType)!;
            fill(request);
            yield return () => (Task)method.Invoke(service, [request, caller, CancellationToken.None])!;
        }
    }

    private async Task CreateAsync(string user, string bucket)
    {
        await Users.CreateAsync(new() { Id = user }, s_self, default);
        await Buckets.CreateAsync(new() { Bucket = bucket, Owner = user }, s_self, default);
    }

    private Caller Identity(string rights)
    {
        string name = rights.Replace(' ', '-');
        ClusterMap map = _cluster.Map!;
        ClusterSecurity security = map.Security.With(new Entity(name, Capabilities.Parse(rights), ["key"]));
        _cluster.Map = map.Apply(
            new ClusterMapIncrement { Epoch = map.Epoch.Next, Security = security.ChangesSince(map.Security) }
        );
        return new Caller(new Principal(name, "key"));
    }

    // An import that names a provider asks for it. Any other call throws.
    private sealed class MonitorsWithoutProviders : Rpc.Admin.Monitor.MonitorClient
    {
        public override Grpc.Core.AsyncUnaryCall<Rpc.Admin.LoginSettings> LoginListAsync(
            Rpc.Admin.LoginListRequest request,
            Grpc.Core.CallOptions options
        ) => UnaryCalls.Answered(new Rpc.Admin.LoginSettings());
    }
}
