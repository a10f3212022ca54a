using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf.Reflection;
using Storage.Services;

namespace Storage.Api.Description;

/// <summary>Describes the JSON mapping in OpenAPI 3.0, from the contract's descriptors and comments.</summary>
internal sealed class OpenApiDocument
{
    private readonly SortedDictionary<string, JsonNode?> _schemas = new(StringComparer.Ordinal);

    /// <summary>The document as UTF-8.</summary>
    public static byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(new OpenApiDocument().Describe(), Style);

    private static JsonSerializerOptions Style { get; } =
        new() { WriteIndented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private JsonObject Describe()
    {
        var paths = new JsonObject();
        foreach (ApiMethod method in ApiContract.Methods)
        {
            paths[method.Route] = new JsonObject { [method.IsRead ? "get" : "post"] = Describe(method) };
        }

        _schemas.Add("Error", DescribeError());
        return new JsonObject
        {
            ["openapi"] = "3.0.3",
            ["info"] = new JsonObject
            {
                ["title"] = "Storage",
                ["version"] = "1",
                ["description"] =
                    "Volumes, backups, jobs and buckets of a cluster. In a secure cluster, callers show the "
                    + "certificate of an identity in the TLS handshake.",
            },
            ["tags"] = ArrayOf(
                ApiContract.Services.Select(service => Commented(new JsonObject { ["name"] = service.Name }, service))
            ),
            ["paths"] = paths,
            ["components"] = new JsonObject { ["schemas"] = new JsonObject(_schemas) },
        };
    }

    private JsonObject Describe(ApiMethod method)
    {
        MethodDescriptor declared = method.Descriptor;
        var operation = new JsonObject
        {
            ["operationId"] = method.Name,
            ["tags"] = new JsonArray(declared.Service.Name),
        };
        if (method.IsRead)
        {
            operation["parameters"] = ArrayOf(
                declared
                    .InputType.Fields.InDeclarationOrder()
                    .Select(field =>
                        Commented(
                            new JsonObject
                            {
                                ["name"] = field.JsonName,
                                ["in"] = "query",
                                ["schema"] = SchemaOf(field),
                            },
                            field
                        )
                    )
            );
        }
        else
        {
            operation["requestBody"] = Body(SchemaOf(declared.InputType), "The request.");
        }

        operation["responses"] = new JsonObject
        {
            ["200"] = Body(
                SchemaOf(declared.OutputType),
                declared.IsServerStreaming ? "A stream: each line is one such object, or an error." : "The result."
            ),
            ["default"] = Body(ReferenceTo("Error"), "A refusal."),
        };
        return Commented(operation, declared);
    }

    private JsonObject SchemaOf(FieldDescriptor field) =>
        field.IsMap
            ? new JsonObject
            {
                ["type"] = "object",
                ["additionalProperties"] = SchemaOfValue(field.MessageType.FindFieldByNumber(2)),
            }
        : field.IsRepeated ? new JsonObject { ["type"] = "array", ["items"] = SchemaOfValue(field) }
        : SchemaOfValue(field);

    private JsonObject SchemaOfValue(FieldDescriptor field) =>
        field.FieldType switch
        {
            FieldType.Message => SchemaOf(field.MessageType),
            FieldType.Enum => OneOf(field.EnumType.Values.Select(value => value.Name)),
            FieldType.String => Simple("string"),
            FieldType.Bytes => Simple("string", "byte"),
            FieldType.Bool => Simple("boolean"),
            FieldType.Double or FieldType.Float => Simple("number", "double"),
            FieldType.Int32 or FieldType.SInt32 or FieldType.SFixed32 => Simple("integer", "int32"),
            _ => Simple("integer", "int64"),
        };

    private JsonObject SchemaOf(MessageDescriptor type)
    {
        if (type.File.Name == "google/protobuf/wrappers.proto")
        {
            JsonObject value = SchemaOfValue(type.FindFieldByNumber(1));
            value["nullable"] = true;
            return value;
        }

        string name = type.FullName[(type.File.Package.Length + 1)..];

        // The name is entered before the fields are described, as a message may hold one of its own kind.
        if (_schemas.TryAdd(name, null))
        {
            var properties = new JsonObject();
            foreach (FieldDescriptor field in type.Fields.InDeclarationOrder())
            {
                // OpenAPI 3.0 passes over whatever stands beside a reference.
                JsonObject schema = SchemaOf(field);
                properties[field.JsonName] = Commented(
                    schema.ContainsKey("$ref") ? new JsonObject { ["allOf"] = new JsonArray(schema) } : schema,
                    field
                );
            }

            _schemas[name] = Commented(ObjectOf(properties), type);
        }

        return ReferenceTo(name);
    }

    private static JsonObject DescribeError() =>
        ObjectOf(
            new JsonObject
            {
                ["code"] = Simple("integer", "int32"),
                ["message"] = Simple("string"),
                ["details"] = new JsonObject
                {
                    ["type"] = "array",
                    ["items"] = ObjectOf(
                        new JsonObject
                        {
                            ["@type"] = Simple("string"),
                            ["reason"] = OneOf(Enum.GetValues<ErrorCode>().Select(ApiErrors.NameOf)),
                            ["domain"] = Simple("string"),
                        }
                    ),
                },
            }
        );

    private static JsonObject Commented(JsonObject node, IDescriptor declared)
    {
        if (ProtoSources.CommentOf(declared) is { Length: > 0 } comment)
        {
            node["description"] = comment;
        }

        return node;
    }

    private static JsonObject Body(JsonObject schema, string description) =>
        new()
        {
            ["description"] = description,
            ["content"] = new JsonObject { ["application/json"] = new JsonObject { ["schema"] = schema } },
        };

    private static JsonObject Simple(string type, string? format = null) =>
        format is null ? new() { ["type"] = type } : new() { ["type"] = type, ["format"] = format };

    private static JsonObject OneOf(IEnumerable<string> names) =>
        new() { ["type"] = "string", ["enum"] = ArrayOf(names.Select(name => (JsonNode)name)) };

    private static JsonObject ObjectOf(JsonObject properties) =>
        new() { ["type"] = "object", ["properties"] = properties };

    private static JsonObject ReferenceTo(string name) => new() { ["$ref"] = $"#/components/schemas/{name}" };

    private static JsonArray ArrayOf(IEnumerable<JsonNode> items) => [.. items];
}
