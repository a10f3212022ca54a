using System.Collections;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Fuzz.Tests.Input;

/// <summary>Requests for every method of the admin API, made from its contract: a method or a field that is added there
/// is covered at once.</summary>
/// <param name="random">The session's.</param>
/// <param name="sink">The only address and port that a request may name.</param>
/// <param name="sparesCluster">A request that changes something names only what does not exist or the session has
/// made. An administrator can stop a cluster on purpose, which is no finding.</param>
internal sealed partial class AdminRequests(Extremes random, (string Host, int Port) sink, bool sparesCluster)
{
    /// <summary>Pools that a session makes begin so.</summary>
    public const string PoolName = "scratch";

    private const string Names = $"{PoolName} {PoolName}2";
    private const string PoolKeys =
        "size min_size pg_num pgp_num pg_autoscale_mode target_size_ratio compression compression_level "
        + "compression_required_ratio quota_bytes quota_objects application rule name";

    // Long lists in long lists would make requests of many times what the port takes, and gigabytes in the fuzzer.
    private const int MostNestedItems = 20_000;

    private int _outerItems = 1; // the product of the lengths of the lists that are being filled
    private string _method = "";
    private bool _spares;

    public static IList<MethodDescriptor> Methods => AdminReflection.Descriptor.Services[0].Methods;

    /// <summary>Whether a method only reads.</summary>
    public static bool IsQuery(MethodDescriptor method) => Query().IsMatch(method.Name);

    public IMessage Make(MethodDescriptor method)
    {
        (_method, _spares) = (method.Name, sparesCluster && !IsQuery(method));
        return Make(method.InputType);
    }

    [GeneratedRegex("(Status|Ready|Health|Last|Watch|Tree|Dump|List|Query|Get|Metrics|Ops|Sessions|Inconsistent)$")]
    private static partial Regex Query();

    [GeneratedRegex("address|host|port|url|endpoint|path|folder|file")]
    private static partial Regex Place();

    private IMessage Make(MessageDescriptor type, bool isNested = false)
    {
        IMessage message = type.Parser.ParseFrom([]);
        FieldDescriptor? alternative = type.RealOneofCount > 0 ? random.Pick([.. type.Oneofs[0].Fields]) : null;
        foreach (FieldDescriptor field in type.Fields.InFieldNumberOrder())
        {
            // A number that is left out is 0, which names an OSD.
            bool isLeftOut = field.RealContainingOneof is null ? random.OneIn(4) : field != alternative;
            if (field.FieldType == FieldType.Message && field.MessageType == type)
            {
                // A message that holds its own kind would grow without end, so it gets one level of them.
                if (!isLeftOut && !isNested)
                {
                    Nest(message, field);
                }
            }
            else if (!isLeftOut || (_spares && field.Name == "osd"))
            {
                Fill(message, field);
            }
        }

        return message;
    }

    private void Nest(IMessage message, FieldDescriptor field)
    {
        IMessage inner = Make(field.MessageType, isNested: true);
        if (field.IsRepeated)
        {
            ((IList)field.Accessor.GetValue(message)).Add(inner);
        }
        else
        {
            field.Accessor.SetValue(message, inner);
        }
    }

    private void Fill(IMessage message, FieldDescriptor field)
    {
        int count = random.OneIn(20) ? random.Length(5000) : random.Next(1, 3);
        count = Math.Min(count, Math.Max(2, MostNestedItems / _outerItems));
        if (field.IsMap)
        {
            var map = (IDictionary)field.Accessor.GetValue(message);
            for (int i = 0; i < count; i++)
            {
                map[random.Mostly(random.Word("host rack root datacenter a b c"))] = random.Mostly(random.Word(Names));
            }
        }
        else if (field.IsRepeated)
        {
            var list = (IList)field.Accessor.GetValue(message);
            int outer = _outerItems;
            _outerItems *= Math.Max(1, count);
            for (int i = 0; i < count; i++)
            {
                list.Add(ValueOf(field));
            }

            _outerItems = outer;
        }
        else
        {
            field.Accessor.SetValue(message, ValueOf(field));
        }
    }

    private object ValueOf(FieldDescriptor field) =>
        field.FieldType switch
        {
            FieldType.Message => Make(field.MessageType),
            FieldType.Bool => !random.OneIn(3),
            FieldType.Enum => Enum.ToObject(field.EnumType.ClrType, (int)random.Mostly(random.Next(3), 10)),
            FieldType.Bytes => ByteString.CopyFrom(random.Bytes(random.Pick(0, 32, 91, random.Length(5000)))),
            FieldType.Double => random.Pick(
                0,
                1,
                0.5,
                -1,
                1e-300,
                1e300,
                double.NaN,
                double.PositiveInfinity,
                random.Number()
            ),
            FieldType.String => TextOf(field.Name),
            FieldType.Int32 => (object)(int)NumberOf(field.Name),
            FieldType.UInt32 => (object)(uint)NumberOf(field.Name),
            FieldType.Int64 => (object)NumberOf(field.Name),
            FieldType.UInt64 or FieldType.Fixed64 => (object)(ulong)NumberOf(field.Name),
            _ => throw new NotSupportedException($"add values of type {field.FieldType} for {field.FullName}"),
        };

    private long NumberOf(string field)
    {
        if (Place().IsMatch(field))
        {
            return random.Pick(sink.Port, 0, 65536);
        }

        long number = random.Mostly(random.Next(5), 3);
        return _spares && field is "osd" or "osds" or "pool_id" && (int)number is >= 0 and < 100 ? 100 : number;
    }

    private string TextOf(string field)
    {
        if (Place().IsMatch(field))
        {
            // A monitor that is added and never comes would cost the shared cluster its quorum.
            return _spares || random.OneIn(4) ? "" : random.Pick(sink.Host, $"{sink.Host}:{sink.Port}");
        }

        if (_spares && _method == "MonRemove")
        {
            return PoolName + random.Text(); // a short text may be a monitor's name
        }

        string usual = random.Word(_spares ? SparingWordsFor(field) : WordsFor(field));
        usual = usual.Replace('\t', ' '); // a tab joins the words of one value
        return random.OneIn(200) ? random.Text(1 << 20) : random.Mostly(usual, field == "value" ? 2 : 5);
    }

    private string SparingWordsFor(string field) =>
        (field, _method) switch
        {
            ("key", "PoolSet") => PoolKeys,
            ("key", _) => "x_note",
            ("value" or "section" or "allow" or "client_id" or "fingerprint" or "role" or "code" or "type", _) =>
                WordsFor(field),
            ("rule" or "failure_domain" or "root", _) => WordsFor(field),
            _ => Names,
        };

    private string WordsFor(string field) =>
        (field, _method) switch
        {
            ("key", "PoolSet") => PoolKeys,
            ("key", _) => string.Join(
                ' ',
                KnownSettings
                    .All.Select(one => one.Name)
                    .Where(name => !Place().IsMatch(name.Replace("report", "").Replace("profile", "")))
            ),
            ("value", _) => "1 2 3 64 0 on off zstd",
            ("section", _) => "global mon osd osd.1 client",
            ("flag", _) => "noout nodown noin noup pause full nobackfill norecover noscrub",
            ("uuid", _) => $"{new Guid(random.Next(8), 0, 0, new byte[8])}",
            ("pgid" or "pgids", _) => $"1.0 2.1 {random.NumberText()}.{random.Number():x}",
            ("client_id", _) => $"{random.Number():x} 77",
            ("fingerprint" or "authority", _) => new string('a', 64),
            ("allow", _) => random.Pick("admin", "cluster\tr", $"pool\t{PoolName}\trw", "volume\ta\trw"),
            ("role", _) => "viewer admin operator",
            ("mode", _) => "plain secure encrypted",
            ("code", _) => "OSD_DOWN PG_DEGRADED",
            ("state", _) => "active clean",
            ("rule", _) => $"replicated_rule {Names}",
            ("failure_domain" or "type", _) => "host osd rack datacenter",
            ("root", _) => "default",
            ("pool", _) => $"volumes {Names}",
            (_, "MonAdd" or "MonRemove" or "StretchEnable") => $"a b c {Names}",
            (_, "CrushEdit") => $"default osd.0 osd.1 replicated_rule {Names}",
            _ => Names,
        };
}
