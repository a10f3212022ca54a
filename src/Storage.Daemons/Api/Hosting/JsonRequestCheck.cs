using System.Globalization;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Storage.Api.Description;
using Storage.Coding;
using Storage.Services;

namespace Storage.Api.Hosting;

/// <summary>
/// Checks a request of the JSON mapping against the contract. The mapping itself passes over fields that it does not
/// know, so a misspelt <c>passphrase</c> would make a volume without encryption. It also insists on a content type that
/// <c>curl -d</c> does not send, and refuses without a code.
/// </summary>
internal static class JsonRequestCheck
{
    private const int DeepestJson = 16;

    private static readonly JsonParser s_parser = new(new JsonParser.Settings(DeepestJson));

    public static async Task InvokeAsync(HttpContext call, RequestDelegate next)
    {
        HttpRequest request = call.Request;
        if (!ApiErrors.IsGrpc(request) && !ApiDocuments.IsPublic(request))
        {
            try
            {
                await CheckAsync(request);
            }
            catch (ServiceException refusal)
            {
                await ApiErrors.RefuseAsync(call, refusal.Code, refusal.Message);
                return;
            }
        }
        else if (ApiErrors.IsGrpc(request) && ApiContract.OfRoute(request.Path) is not null)
        {
            await ApiErrors.RefuseAsync(call, ErrorCode.Invalid, "this route takes JSON, not gRPC");
            return;
        }

        await next(call);
    }

    private static async Task CheckAsync(HttpRequest request)
    {
        // Not NOT_FOUND: a program would take that for an answer about its volume.
        ApiMethod method = ApiContract.OfRoute(request.Path)
            ?? throw Invalid($"there is no route {request.Path}; {ApiDocuments.OpenApiPath} lists them");
        if (request.Method != method.HttpMethod)
        {
            throw Invalid($"{method.Route} takes {method.HttpMethod}, not {request.Method}");
        }

        if (method.IsRead)
        {
            CheckQuery(request.Query, method.Descriptor.InputType);
            return;
        }

        if (request.Query.Count > 0)
        {
            throw Invalid($"{method.Route} takes its fields as a JSON object in the body, not in the address");
        }

        // The mapping gets what was checked, so the two parsers cannot understand a request in different ways.
        IMessage message = Parse(await ReadAsync(request), method.Descriptor.InputType);
        request.Body = new MemoryStream(Encoding.UTF8.GetBytes(JsonFormatter.Default.Format(message)));
        request.ContentLength = request.Body.Length;
        request.ContentType = "application/json";
    }

    private static void CheckQuery(IQueryCollection query, MessageDescriptor type)
    {
        foreach ((string name, StringValues values) in query)
        {
            FieldDescriptor field = type.Fields.InDeclarationOrder()
                .FirstOrDefault(known => known.Name == name || known.JsonName == name)
                ?? throw Invalid($"there is no parameter '{name}'; {FieldsOf(type)}");
            if (values.Count > 1 && !field.IsRepeated)
            {
                throw Invalid($"the parameter '{name}' is given twice");
            }

            if (!values.All(value => Fits(field.FieldType, value)))
            {
                throw Invalid($"the parameter '{name}' takes a value of the type {field.FieldType}, not '{values}'");
            }
        }
    }

    private static bool Fits(FieldType type, string? value) =>
        type switch
        {
            FieldType.Bool => value is "true" or "false",
            FieldType.Int32 => int.TryParse(value, CultureInfo.InvariantCulture, out _),
            FieldType.UInt32 => uint.TryParse(value, CultureInfo.InvariantCulture, out _),
            FieldType.Int64 => long.TryParse(value, CultureInfo.InvariantCulture, out _),
            FieldType.UInt64 => ulong.TryParse(value, CultureInfo.InvariantCulture, out _),
            _ => type == FieldType.String,
        };

    private static async Task<string> ReadAsync(HttpRequest request)
    {
        try
        {
            using var body = new MemoryStream();
            await request.Body.CopyToAsync(body, request.HttpContext.RequestAborted);
            return UserText.Decode(body.ToArray());
        }
        catch (BadHttpRequestException e) when (e.StatusCode == StatusCodes.Status413PayloadTooLarge)
        {
            throw Invalid($"a request has at most {Amount.Bytes(ApiServer.LongestRequest)}");
        }
        catch (Exception e) when (e is IOException or FormatException)
        {
            throw Invalid(e.Message);
        }
    }

    private static IMessage Parse(string json, MessageDescriptor type)
    {
        try
        {
            return s_parser.Parse(string.IsNullOrWhiteSpace(json) ? "{}" : json, type);
        }
        catch (Exception e)
            when (e is IOException or FormatException or ArgumentException or InvalidCastException or OverflowException)
        {
            throw Invalid($"the body is no {type.Name} in JSON: {e.Message.TrimEnd('.')}; {FieldsOf(type)}");
        }
    }

    private static string FieldsOf(MessageDescriptor type) =>
        type.Fields.InDeclarationOrder() is { Count: > 0 } fields
            ? $"the fields are {string.Join(", ", fields.Select(field => field.JsonName))}"
            : "the request has no fields";

    private static ServiceException Invalid(string message) => new(ErrorCode.Invalid, message);
}
