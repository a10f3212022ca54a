using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Iam;
using Storage.S3.Protocol;

namespace Storage.S3.Sns;

/// <summary>The part of SNS that notifications of buckets need: topics, each with an address to call.</summary>
internal sealed class TopicActions(
    TopicStore topics,
    IdentityStore identities,
    AllowedAddresses webhooks,
    string region
) : IIamActions
{
    public string Service => "sns";

    public IEnumerable<IamAction> Actions =>
        [
            new("CreateTopic", CreateAsync),
            new("ListTopics", ListAsync),
            new("GetTopicAttributes", GetAsync),
            new("SetTopicAttributes", SetAsync),
            new("DeleteTopic", DeleteAsync),
        ];

    private async ValueTask<object[]> CreateAsync(IamCall call)
    {
        var arn = new TopicArn(call.Caller.Account, call.NeedName("Name", TopicArn.LongestName));
        var attributes = new Dictionary<string, string>();
        for (int i = 1; call.Value($"Attributes.entry.{i}.key") is { Length: > 0 } name; i++)
        {
            attributes[name] = call.Text($"Attributes.entry.{i}.value");
        }

        Expect(call, arn, await topics.FindAsync(arn.Account, arn.Name, call.Cancellation));
        string? ids = await CheckAsync(attributes, call.Cancellation);
        await topics.ChangeAsync(arn, Create, call.Cancellation);
        return [new XElement("TopicArn", arn.In(region))];

        // Creating a topic again replaces its attributes, as in Ceph, so that takes the right to set them.
        Topic Create(Topic? before)
        {
            if (before is not null && Given(before.Attributes).SetEquals(Given(attributes)))
            {
                return before;
            }

            if (before is not null)
            {
                Expect(call, arn, before, "SetTopicAttributes");
            }

            return new Topic
            {
                Name = arn.Name,
                Attributes = attributes,
                PrincipalIds = ids,
                OwnerIncarnation = call.Caller.Incarnation,
            };
        }

        static HashSet<KeyValuePair<string, string>> Given(Dictionary<string, string> all) =>
            [.. all.Where(attribute => attribute.Value.Length > 0)];
    }

    private async ValueTask<object[]> ListAsync(IamCall call)
    {
        string account = call.Caller.Account;
        Expect(call, new TopicArn(account, "*"), null);
        var list = new XElement("Topics");
        await foreach (string name in topics.ListNamesAsync(account, call.Cancellation))
        {
            list.Add(new XElement("member", new XElement("TopicArn", new TopicArn(account, name).In(region))));
        }

        return [list];
    }

    private async ValueTask<object[]> GetAsync(IamCall call)
    {
        TopicArn arn = ArnOf(call);
        Topic? topic = await topics.FindAsync(arn.Account, arn.Name, call.Cancellation);
        Expect(call, arn, topic);
        return
        [
            new XElement(
                "Attributes",
                (topic ?? throw Missing())
                    .Attributes.Append(KeyValuePair.Create("TopicArn", arn.In(region)))
                    .Append(KeyValuePair.Create("Owner", arn.Account))
                    .Select(one => new XElement(
                        "entry",
                        new XElement("key", one.Key),
                        new XElement("value", one.Value)
                    ))
            ),
        ];
    }

    private async ValueTask<object[]> SetAsync(IamCall call)
    {
        TopicArn arn = ArnOf(call);
        (string name, string value) = (call.Need("AttributeName"), call.Text("AttributeValue"));

        // Else a mistake in the policy would lock the account itself out for ever.
        bool isRescue = name == Topic.Policy && call.Caller is { Identity: null } own && own.Account == arn.Account;
        Open(await topics.FindAsync(arn.Account, arn.Name, call.Cancellation));
        string? ids = await CheckAsync(new() { [name] = value }, call.Cancellation);
        await topics.ChangeAsync(arn, found => Change(Open(found)), call.Cancellation);
        return [];

        Topic Open(Topic? topic)
        {
            Expect(call, arn, isRescue ? null : topic);
            return topic ?? throw Missing();
        }

        Topic Change(Topic topic) =>
            topic with
            {
                Attributes = new(topic.Attributes) { [name] = value },
                PrincipalIds = name == Topic.Policy ? ids : topic.PrincipalIds,
            };
    }

    private async ValueTask<object[]> DeleteAsync(IamCall call)
    {
        TopicArn arn = ArnOf(call);
        Expect(call, arn, await topics.FindAsync(arn.Account, arn.Name, call.Cancellation));
        await topics.RemoveAsync(arn.Account, arn.Name, call.Cancellation);
        return [];
    }

    private void Expect(IamCall call, TopicArn arn, Topic? topic, string? action = null)
    {
        PolicyQuestion question = call.Question(arn.In(region)) with { Action = "sns:" + (action ?? call.Action) };
        if (!Authorizer.Allows(question, arn.Account, topic?.ReadPolicy()))
        {
            throw new IamException("AuthorizationError", 403, $"The caller may not do {question.Action}.");
        }
    }

    private static IamException Missing() => new("NotFound", 404, "Topic does not exist");

    private static TopicArn ArnOf(IamCall call) =>
        TopicArn.Read(call.Need("TopicArn")) ?? throw IamException.Invalid("TopicArn is no topic.");

    // Returns the ids of the principals of the policy among the attributes.
    private async ValueTask<string?> CheckAsync(Dictionary<string, string> attributes, CancellationToken cancellation)
    {
        if (attributes.Keys.FirstOrDefault(name => name is not (Topic.Endpoint or Topic.Policy)) is { } unknown)
        {
            throw IamException.Invalid($"There is no attribute '{unknown}': use {Topic.Endpoint} or {Topic.Policy}.");
        }

        string address = attributes.GetValueOrDefault(Topic.Endpoint, "");
        if (address.Length > IamLimits.ParameterLength || S3Xml.Printable(address) != address)
        {
            throw IamException.Invalid($"{Topic.Endpoint} has up to {IamLimits.ParameterLength} printable characters.");
        }

        if (address.Length > 0 && webhooks.Find(address) is null)
        {
            throw IamException.Invalid(
                $"{address} is none of the addresses that the gateway's operator allows (--webhooks)."
            );
        }

        return attributes.GetValueOrDefault(Topic.Policy, "") switch
        {
            "" => null,
            { Length: > IamLimits.TopicPolicyLength } => throw IamException.Limit(
                $"A topic's policy has at most {IamLimits.TopicPolicyLength} characters."
            ),
            var policy => await identities.FindPrincipalIdsAsync(policy, PolicyKind.Topic, cancellation),
        };
    }
}
