using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Iam;

namespace Storage.S3.Events;

/// <summary>The part of SNS that notifications of buckets need: topics, each with an address to call.</summary>
internal sealed class TopicActions(TopicStore topics, AllowedAddresses webhooks, string region) : IIamActions
{
    public async ValueTask<object[]?> RunAsync(IamCall call)
    {
        switch (call.Action)
        {
            case "CreateTopic":
                var named = new TopicArn(call.Caller.Account, call.NeedName("Name", 256));
                Expect(call, named, null);
                var topic = new Topic { Name = named.Name, Attributes = AttributesOf(call) };
                await topics.SetAsync(named.Account, topic, call.Cancellation);
                return [new XElement("TopicArn", named.In(region))];
            case "ListTopics":
                Expect(call, new TopicArn(call.Caller.Account, "*"), null);
                return
                [
                    new XElement(
                        "Topics",
                        (await topics.ListAsync(call.Caller.Account, call.Cancellation)).Select(one => new XElement(
                            "member",
                            new XElement("TopicArn", new TopicArn(call.Caller.Account, one.Name).In(region))
                        ))
                    ),
                ];
            case "GetTopicAttributes":
                (TopicArn arn, Topic found) = await OpenAsync(call);
                return
                [
                    new XElement(
                        "Attributes",
                        found
                            .Attributes.Append(KeyValuePair.Create("TopicArn", arn.In(region)))
                            .Append(KeyValuePair.Create("Owner", arn.Account))
                            .Select(one => new XElement(
                                "entry",
                                new XElement("key", one.Key),
                                new XElement("value", one.Value)
                            ))
                    ),
                ];
            case "SetTopicAttributes":
                (TopicArn changed, Topic before) = await OpenAsync(call);
                Dictionary<string, string> attributes = new(before.Attributes);
                Set(attributes, call.Need("AttributeName"), call.Value("AttributeValue"));
                await topics.SetAsync(changed.Account, before with { Attributes = attributes }, call.Cancellation);
                return [];
            case "DeleteTopic":
                TopicArn removed = ArnOf(call);
                Expect(call, removed, await topics.FindAsync(removed.Account, removed.Name, call.Cancellation));
                await topics.RemoveAsync(removed.Account, removed.Name, call.Cancellation);
                return [];
            default:
                return null;
        }
    }

    /// <summary>Whether a caller may use a topic: it is its account's, or the topic's policy allows it.</summary>
    internal static bool Allows(Caller caller, TopicArn arn, Topic? topic, string action, string region)
    {
        if (caller.Account == arn.Account)
        {
            return Authorizer.AllowsInAccount(caller, action, arn.In(region), null);
        }

        var question = new PolicyQuestion(caller, action, arn.In(region), new RequestFacts(caller, null));
        return topic?.Attributes.GetValueOrDefault(Topic.Policy) is { Length: > 0 } policy
            && PolicyDocument.Parse(policy, PolicyKind.Topic).Judge(question) == PolicyAnswer.Allow;
    }

    private void Expect(IamCall call, TopicArn arn, Topic? topic)
    {
        if (call.Caller.IsAnonymous || !Allows(call.Caller, arn, topic, "sns:" + call.Action, region))
        {
            throw new IamException("AuthorizationError", 403, $"The caller may not do sns:{call.Action}.");
        }
    }

    private async ValueTask<(TopicArn Arn, Topic Topic)> OpenAsync(IamCall call)
    {
        TopicArn arn = ArnOf(call);
        Topic? topic = await topics.FindAsync(arn.Account, arn.Name, call.Cancellation);
        Expect(call, arn, topic);
        return (arn, topic ?? throw new IamException("NotFound", 404, "Topic does not exist"));
    }

    private static TopicArn ArnOf(IamCall call) =>
        TopicArn.Read(call.Need("TopicArn")) ?? throw IamException.Invalid("TopicArn is no topic.");

    private Dictionary<string, string> AttributesOf(IamCall call)
    {
        var attributes = new Dictionary<string, string>();
        for (int i = 1; call.Value($"Attributes.entry.{i}.key") is { Length: > 0 } name; i++)
        {
            Set(attributes, name, call.Value($"Attributes.entry.{i}.value"));
        }

        return attributes;
    }

    private void Set(Dictionary<string, string> attributes, string name, string value)
    {
        switch (name)
        {
            case Topic.Endpoint when value.Length > 0 && webhooks.Find(value) is null:
                throw IamException.Invalid(
                    $"{value} is none of the addresses that the gateway's operator allows (--webhooks)."
                );
            case Topic.Policy when value.Length > 0:
                PolicyDocument.Parse(value, PolicyKind.Topic);
                break;
            case Topic.Endpoint or Topic.Policy:
                break;
            default:
                throw IamException.Invalid($"There is no attribute '{name}': use {Topic.Endpoint} or {Topic.Policy}.");
        }

        attributes[name] = value;
    }
}
