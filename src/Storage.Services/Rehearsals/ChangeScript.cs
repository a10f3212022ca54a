using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Crush;
using Storage.Rpc.Admin;

namespace Storage.Services;

/// <summary>Reads the words of a change, and makes it in a trial with the admin requests that the command of the same
/// words would send.</summary>
internal sealed class ChangeScript(TrialChange change, string crushMap)
{
    private const int LongestText = 1 << 16;
    private const int MostSteps = 16;

    private const string Forms =
        "lose|stop|drain osd|host|rack|site NAME, osd out|in|rm|reweight OSD, osd add host=NAME count=N size=SIZE, "
        + "crush move|reweight|rm|set-device-class, crush import FILE, pool set POOL KEY VALUE, "
        + "pool tier add|drain POOL TIER, pool rm POOL [--now], daemon stop NAME, balancer run, upgrade";

    private ClusterMap Map => change.Trial.Map;

    /// <summary>Cuts a text into steps, and those into words.</summary>
    /// <exception cref="ServiceException">It is empty or too long.</exception>
    public static string[][] Split(string text)
    {
        const StringSplitOptions Tidy = StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries;
        string[] steps = text.Length > LongestText ? [] : text.Split(';', Tidy);
        return steps.Length is 0 or > MostSteps
            ? throw Invalid($"name 1 to {MostSteps} changes, in at most {LongestText} characters: {Forms}")
            : [.. steps.Select(step => step.Split((char[]?)null, Tidy))];
    }

    /// <summary>The steps of a text that remove or rename one of a map's pools.</summary>
    public static IEnumerable<PlannedChange> PoolChangesIn(string text, ClusterMap map) =>
        Split(text)
            .Select(words =>
                words switch
                {
                    ["pool", "rm", var name, ..] when map.FindPool(name) is { } pool => new PlannedChange(
                        ChangeKind.RemovePool,
                        name,
                        pool
                    )
                    {
                        Waiver = Waiver.None,
                        SkipsTrash = words.Contains("--now"),
                    },
                    ["pool", "set", var name, "name", var next] when name != next && map.FindPool(name) is { } pool =>
                        new PlannedChange(ChangeKind.RenamePool, name, pool) { NewName = next },
                    _ => null,
                }
            )
            .OfType<PlannedChange>();

    /// <summary>Makes one step.</summary>
    /// <exception cref="ServiceException">The words are no change, or the monitors would refuse it.</exception>
    public void Apply(string[] words)
    {
        switch (words)
        {
            case ["daemon", "stop" or "kill" or "restart", _, ..]:
                Array.ForEach(words[2..], StopDaemon);
                break;
            case ["lose" or "stop", "mon", _, ..]:
                Array.ForEach(words[2..], StopMonitor);
                break;
            case ["lose" or "stop", _, ..]:
                Fail(words[1..], isLost: words[0] == "lose");
                break;
            case ["drain", _, ..]:
                Mark("OsdOut", Select(words[1..]).SelectMany(part => part.Osds));
                break;
            case ["osd", "add", .. var options]:
                NewDisks.Add(change, options);
                break;
            case ["osd", "crush", .. var edit]:
                EditCrush(edit);
                break;
            case ["osd", var verb, _, ..]:
                ChangeOsds(verb, words[2..]);
                break;
            case ["crush", "import"] or ["crush", "import", _]:
                change.Ask("CrushSet", sure => new CrushSetRequest { Text = RequireCrushMap(), Confirmed = sure });
                break;
            case ["crush", .. var edit]:
                EditCrush(edit);
                break;
            case ["pool", .. var rest]:
                ChangePool(rest);
                break;
            case ["balancer", "run"]:
                change.Ask("Balance", _ => new BalanceRequest { Execute = true });
                break;
            case ["upgrade", ..]:
                throw Invalid("rehearse an upgrade by itself, with the one word 'upgrade'");
            default:
                throw Unknown(words);
        }
    }

    public static ServiceException Invalid(string text) => new(ErrorCode.Invalid, text);

    /// <summary>Reads <c>NAME=VALUE</c>.</summary>
    public static KeyValuePair<string, string> PairOf(string word) =>
        word.Split('=') is [{ Length: > 0 } name, { Length: > 0 } value]
            ? new(name, value)
            : throw Invalid($"'{word}' is not of the form NAME=VALUE, as in host=node1");

    private static ServiceException Unknown(IEnumerable<string> words) =>
        Invalid($"'{string.Join(' ', words)}' is no change that can be rehearsed. These are: {Forms}");

    private string RequireCrushMap() =>
        crushMap.Length > 0
            ? crushMap
            : throw Invalid("'crush import' needs a file, or in the API the field crush_map");

    private void ChangeOsds(string verb, string[] names)
    {
        switch (verb, names)
        {
            case ("out" or "in", _):
                Mark(verb == "out" ? "OsdOut" : "OsdIn", names.Select(OsdOf));
                break;
            case ("down" or "lost", _):
                Fail(["osd", .. names], isLost: verb == "lost");
                break;
            case ("reweight", [var osd, var weight]):
                Reweight(osd, Amount.ParseNumber(weight), inCrush: false);
                break;
            case ("rm" or "remove", [var osd]):
                Reweight(osd, 0, inCrush: true); // this is the step of the removal that moves data
                break;
            case ("purge", [var name]):
                OsdId purged = OsdOf(name);
                if (change.Stopped.Contains(purged))
                {
                    change.Trial.MarkDown([purged]); // the monitors purge only what is down
                }

                change.Ask("OsdPurge", sure => new OsdPurgeRequest { Osd = purged.Value, Confirmed = sure });
                change.Destroyed.Add(purged);
                break;
            default:
                throw Unknown(["osd", verb, .. names]);
        }
    }

    private void Mark(string method, IEnumerable<OsdId> osds)
    {
        int[] numbers = [.. osds.Select(osd => osd.Value)];
        change.Ask(method, sure => new OsdIdsRequest { Osds = { numbers }, Confirmed = sure });
    }

    private void Reweight(string osd, double weight, bool inCrush) =>
        change.Ask("OsdReweight", sure => new OsdReweightRequest
        {
            Osd = OsdOf(osd).Value,
            Weight = weight,
            CrushWeight = inCrush,
            Confirmed = sure,
        });

    private void EditCrush(string[] words)
    {
        var request = new CrushEditRequest();
        switch (words)
        {
            case ["reweight", var osd, var weight]:
                Reweight(osd, Amount.ParseNumber(weight), inCrush: true);
                return;
            case ["move", var name, .. var location]:
                request.Move = new CrushMove { Name = name };
                foreach ((string type, string bucket) in location.Select(PairOf))
                {
                    request.Move.Location[type] = bucket;
                }

                break;
            case ["rm" or "remove", var name]:
                request.RemoveItem = name;
                break;
            case ["set-device-class", var name, _, ..]:
                request.SetClass = new CrushSetClass { DeviceClass = name, Osds = { NumbersOf(words[2..]) } };
                break;
            case ["rm-device-class", _, ..]:
                request.SetClass = new CrushSetClass { Osds = { NumbersOf(words[1..]) } };
                break;
            default:
                throw Unknown(["crush", .. words]);
        }

        change.Ask("CrushEdit", sure => new CrushEditRequest(request) { Confirmed = sure });

        IEnumerable<int> NumbersOf(string[] names) => names.Select(name => OsdOf(name).Value);
    }

    private void ChangePool(string[] words)
    {
        switch (words)
        {
            case ["set", var pool, var key, var value]:
                string given = PoolSettings.ToMonitors(key, value);
                change.Ask("PoolSet", sure => new PoolSetRequest
                {
                    Name = pool,
                    Key = key,
                    Value = given,
                    Confirmed = sure,
                });
                break;
            case ["rm", _] or ["rm", _, "--now"]:
                bool now = words.Length > 2;
                change.Ask("PoolRemove", sure => new PoolRemoveRequest
                {
                    Name = words[1],
                    Confirmed = sure,
                    Now = now,
                });
                break;
            case ["tier", "drain" or "rm", var pool, var tier]:
                change.Ask("PoolTierDrain", sure => new PoolTierDrainRequest
                {
                    Pool = pool,
                    Tier = tier,
                    Confirmed = sure,
                });
                break;
            case ["tier", "add", var pool, var tier, .. var options]
                when tier.Split(':') is [var kind, var redundancy] && FailureDomainIn(options) is { } domain:
                change.Ask("PoolTierAdd", sure => new PoolTierAddRequest
                {
                    Pool = pool,
                    Tier = new PoolTierSpec
                    {
                        DeviceClass = kind,
                        Redundancy = redundancy,
                        FailureDomain = domain,
                    },
                    Confirmed = sure,
                });
                change.Notes.Add("Objects move to a new tier later, as they are used. These moves are not counted.");
                break;
            default:
                throw Unknown(["pool", .. words]);
        }
    }

    // Empty without options, and null for any other option.
    private static string? FailureDomainIn(string[] options) =>
        string.Join('=', options).Split('=') switch
        {
            [""] => "",
            ["--failure-domain", var domain] => domain,
            _ => null,
        };

    private void StopDaemon(string name)
    {
        switch (name.Split('.', 2))
        {
            case ["osd", _]:
                change.Stopped.Add(OsdOf(name));
                break;
            case ["mon", _]:
                StopMonitor(name);
                break;
            default:
                throw Invalid($"'{name}' is neither an OSD nor a monitor; write osd.3 or mon.a");
        }
    }

    private void StopMonitor(string name) =>
        change.StoppedMonitors.Add(
            Map.Monitors.Select(monitor => monitor.Name).FirstOrDefault(own => name == own || name == $"mon.{own}")
                ?? throw new ServiceException(
                    ErrorCode.NotFound,
                    $"there is no monitor '{name}'; 'storage mon status' shows the names"
                )
        );

    private void Fail(string[] words, bool isLost)
    {
        foreach ((string? bucket, List<OsdId> osds) in Select(words))
        {
            change.Stopped.UnionWith(osds);
            if (isLost)
            {
                change.Destroyed.UnionWith(osds);
            }

            if (bucket is not null)
            {
                change.StopMonitorsAt(bucket, osds);
            }
        }
    }

    // The words are a type and names, or one name. A site is a bucket of any type.
    private IEnumerable<(string? Bucket, List<OsdId> Osds)> Select(string[] words)
    {
        string? type = words switch
        {
            [_] => null,
            ["node", ..] => "host",
            _ => words[0],
        };
        foreach (string name in words.Skip(type is null ? 0 : 1))
        {
            if (type == "osd" || (type is null && name.StartsWith("osd.", StringComparison.Ordinal)))
            {
                yield return (null, [OsdOf(name)]);
                continue;
            }

            CrushMap crush = Map.Crush;
            if (type is null or "host" && !crush.TryGetItemId(name, out _) && Map.Monitors.Any(one => one.Name == name))
            {
                yield return (name, []); // a node with a monitor and no OSDs
                continue;
            }

            bool Fits(CrushBucket bucket) =>
                !crush.IsShadow(bucket.Id) && (type is null or "site" || bucket.Type == crush.FindType(type));
            if (!crush.TryGetItemId(name, out int id) || id >= 0 || !Fits(crush.GetBucket(id)!))
            {
                throw new ServiceException(
                    ErrorCode.NotFound,
                    $"there is no {type ?? "host, rack or site"} '{name}'; 'storage osd tree' shows the names"
                );
            }

            yield return (name, [.. OsdsBelow(id)]);
        }
    }

    private IEnumerable<OsdId> OsdsBelow(int item) =>
        item < 0 ? Map.Crush.GetBucket(item)!.Items.ToArray().SelectMany(OsdsBelow)
        : Map.FindOsd(new OsdId(item)) is { } osd ? [osd.Id]
        : [];

    private OsdId OsdOf(string word)
    {
        ReadOnlySpan<char> digits = word.StartsWith("osd.", StringComparison.Ordinal) ? word.AsSpan(4) : word;
        return int.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
            ? Map.FindOsd(new OsdId(number))?.Id
                ?? throw new ServiceException(ErrorCode.NotFound, $"osd.{number} does not exist")
            : throw Invalid($"'{word}' is no OSD; write 3 or osd.3");
    }
}
