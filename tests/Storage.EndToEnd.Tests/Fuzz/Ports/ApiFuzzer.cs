using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>Calls of the gateways' API in JSON, made from its OpenAPI document: a method or a field that is added there
/// is covered at once. A session names only volumes, buckets and users of its own.</summary>
internal sealed partial class ApiFuzzer(int port, JsonNode document) : IFuzzer
{
    public static async Task<ApiFuzzer> CreateAsync(FuzzedCluster cluster)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        string document = await http.GetStringAsync($"{cluster.Endpoints["api"]}/openapi/v1.json");
        return new ApiFuzzer(cluster.PortOf("api"), JsonNode.Parse(document)!);
    }

    public async Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        string own = $"scratch{session.Seed}";
        await PostAsync("volumes/create", new JsonObject { ["volume"] = own, ["size"] = 8 << 20 });
        await PostAsync("snapshots/create", new JsonObject { ["snapshot"] = $"{own}@a" });
        await PostAsync("volumes/clone", new JsonObject { ["snapshot"] = $"{own}@a", ["volume"] = $"{own}b" });

        KeyValuePair<string, JsonNode?>[] routes = [.. document["paths"]!.AsObject()];
        random.Shuffle(routes);
        foreach ((string route, JsonNode? path) in routes)
        {
            var call = new HttpCall(port, path!["get"] is null ? "POST" : "GET", route);
            if (path["get"] is { } read)
            {
                call.Query.AddRange(
                    from parameter in read["parameters"]!.AsArray()
                    where !random.OneIn(4)
                    let name = (string)parameter["name"]!
                    select (name, ValueOf(name, parameter["schema"]!, own, random).ToString())
                );
            }
            else
            {
                JsonNode schema = Resolve(path["post"]!["requestBody"]!["content"]!["application/json"]!["schema"]!);
                if (schema["properties"]!.AsObject().Any(field => Place().IsMatch(field.Key)))
                {
                    continue; // the gateway would dial what such a request names
                }

                call.Body = Encoding.UTF8.GetBytes(ValueOf("", schema, own, random).ToJsonString());
                call.Body = random.OneIn(10) ? random.Damage(call.Body) : call.Body;
            }

            await call.FuzzAsync(session);
        }

        // A schedule would go on taking snapshots beside all later sessions.
        foreach (string name in (string[])[own, $"{own}b", $"{own}c"])
        {
            await PostAsync(
                "volumes/remove",
                new JsonObject
                {
                    ["volume"] = name,
                    ["now"] = true,
                    ["withSnapshots"] = true,
                }
            );
        }

        RawConnection stalled = session.Keep(await RawConnection.OpenAsync(port));
        await stalled.OfferAsync(
            (byte[])[.. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8[..random.Next(25)], .. random.Bytes(random.Length(100))]
        );
    }

    [GeneratedRegex("^(url|endpoint|address(es)?|token|site)$|Url$")]
    private static partial Regex Place();

    private Task<HttpAnswer> PostAsync(string route, JsonObject request) =>
        new HttpCall(port, "POST", $"/v1/{route}")
        {
            Body = Encoding.UTF8.GetBytes(request.ToJsonString()),
        }.SendAsync();

    private JsonNode Resolve(JsonNode schema) =>
        (schema["allOf"]?[0] ?? schema)["$ref"] is { } reference
            ? document["components"]!["schemas"]![((string)reference!).Split('/')[^1]]!
            : schema;

    private JsonNode ValueOf(string field, JsonNode schema, string own, Extremes random)
    {
        schema = Resolve(schema);
        int count = random.OneIn(20) ? random.Length(2000) : random.Next(3);
        return ((string?)schema["type"], (string?)schema["format"]) switch
        {
            ("object", _) when schema["properties"] is JsonObject fields => new JsonObject(
                from inner in fields
                where !random.OneIn(IsName(inner.Key) ? 20 : 2)
                select KeyValuePair.Create(inner.Key, (JsonNode?)ValueOf(inner.Key, inner.Value!, own, random))
            ),
            ("object", _) => new JsonObject(
                Enumerable
                    .Range(0, count)
                    .Select(i => KeyValuePair.Create(random.Mostly("key") + i, (JsonNode?)random.Mostly("a")))
            ),
            ("array", _) => new JsonArray([
                .. Enumerable.Range(0, count).Select(_ => ValueOf(field, schema["items"]!, own, random)),
            ]),
            ("boolean", _) => random.OneIn(2),
            ("integer", _) => random.Mostly(random.Pick(1, 20, 3600, 16 << 20), 2),
            ("number", _) => random.Pick(0, 0.001, 3600, -1, 1e-300, 1e300, random.Number()),

            // A key takes seconds to derive from a passphrase, so only those are sent that are refused before.
            (_, "byte") => "",
            _ => TextOf(field, own, random),
        };
    }

    private static bool IsName(string field) => field is "volume" or "snapshot" or "source" or "group" or "name";

    // Whatever is made of a name, it keeps the session's beginning, and so is nobody else's.
    private static string TextOf(string field, string own, Extremes random) =>
        field switch
        {
            "pool" => random.Mostly("volumes"),
            "pageToken" or "month" or "since" or "id" or "document" => random.Mostly(random.Word("a 2026-01 {}"), 2),
            "namespace" => random.Word("volumes/ volumes/ /") + own + random.Mostly(""),
            "snapshot" => own + random.Mostly(random.Word("@a @b b@a")),
            _ => random.Pick("", "", "", "", $"volumes/{own}/", "id:")
                + own
                + random.Mostly(random.Pick("", "", "b", "c", "@a")),
        };
}
