using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Logins;

/// <summary>
/// Reads and writes the monitors' records of logins:
/// <code>
/// login/settings   = LoginSettings, with the providers' secrets
/// login/person/KEY = LoginPerson, for each person who has or had capabilities
/// </code>
/// Such a person is also an identity in the map, so that services, jobs and schedules judge it like any other. Its
/// capabilities change in the same Raft entry as the mappings do.
/// </summary>
public static class LoginRecords
{
    /// <summary>The name of the record with the providers and mappings.</summary>
    public const string SettingsName = "login/settings";

    private const string People = "login/person/";

    // A provider may drop a group by mistake, and a new identity would not own the old one's hosts and schedules. So
    // the identity stays. It needs one capability, and no pool can have this name.
    private static readonly Capability s_nothing = new(CapabilityKind.Volumes, Access.Read, TrashMark.AliasOf(0));

    /// <summary>All people who have an identity.</summary>
    public static IEnumerable<LoginPerson> ReadPeople(MonitorRecords records) =>
        records.Under(People).Select(bytes => LoginPerson.Parser.ParseFrom(bytes));

    /// <summary>The providers with their secrets, and the mappings.</summary>
    public static LoginSettings Read(MonitorRecords records) =>
        records.Find(SettingsName) is { } bytes ? LoginSettings.Parser.ParseFrom(bytes) : new LoginSettings();

    /// <summary>What is stored of a person; null for nothing. It has the name of the first login, because jobs and
    /// schedules refer to the identity by that name.</summary>
    public static LoginPerson? Find(MonitorRecords records, LoginPerson person) =>
        records.Find(People + LoginRules.PrincipalOf(person).Key) is { } bytes
            ? LoginPerson.Parser.ParseFrom(bytes)
            : null;

    /// <summary>Whether <c>LoginAdmit</c> would change nothing.</summary>
    public static bool IsCurrent(MonitorRecords records, LoginSettings settings, LoginPerson person) =>
        Find(records, person)?.Groups.SequenceEqual(person.Groups) ?? settings.RightsOf(person) is null;

    internal static int CountPeople(MonitorRecords records) => records.Under(People).Count();

    /// <summary>Stores the settings, and gives each person the capabilities that follow from them.</summary>
    internal static void Write(MapDraft draft, LoginSettings settings)
    {
        LoginSettings before = Read(draft.Private.Records);
        draft.Private.Set(SettingsName, settings.Providers.Count > 0 ? settings.ToByteArray() : null);
        foreach (LoginPerson person in ReadPeople(draft.Private.Records))
        {
            Principal who = LoginRules.PrincipalOf(person);
            if (settings.RightsOf(person) is { } rights)
            {
                UpdateIdentity(draft, who, rights);
            }
            else if (before.RightsOf(person) is not null)
            {
                Withdraw(draft, who.Name, who.Key);
            }
        }
    }

    /// <summary>Stores a person with its identity, which stays even if it has lost all capabilities.</summary>
    internal static void Admit(MapDraft draft, LoginSettings settings, LoginPerson person)
    {
        draft.Private.Set(People + LoginRules.PrincipalOf(person).Key, person.ToByteArray());
        UpdateIdentity(draft, LoginRules.PrincipalOf(person), settings.RightsOf(person) ?? new([s_nothing]));
    }

    /// <summary>Withdraws the identities of a provider, and counts them. They are found by their names, because rebuilt
    /// monitors have the identities without the records.</summary>
    internal static int WithdrawAll(MapDraft draft, string provider)
    {
        Entity[] people =
        [
            .. draft.Security.Entities.Values.Where(e => e.Name.Contains($"@{provider}.", StringComparison.Ordinal)),
        ];
        Array.ForEach(people, one => Withdraw(draft, one.Name, one.Keys[0]));
        return people.Length;
    }

    /// <summary>Removes the record of a person whose identity is withdrawn.</summary>
    internal static void Forget(MapDraft draft, string key) => draft.Private.Set(People + key, null);

    /// <summary>Lets mapped capabilities name another pool, as those of identities do when a name is given up.
    /// </summary>
    internal static void Redirect(MapDraft draft, Func<Capability, bool> applies, string pool)
    {
        LoginSettings settings = Read(draft.Private.Records);
        bool isChanged = false;
        foreach (LoginMapping mapping in settings.Mappings)
        {
            for (int i = 0; i < mapping.Allow.Count; i++)
            {
                if (Capability.Parse(mapping.Allow[i]) is var item && applies(item))
                {
                    mapping.Allow[i] = (item with { Pool = pool }).ToString();
                    isChanged = true;
                }
            }
        }

        if (isChanged)
        {
            Write(draft, settings);
        }
    }

    private static void Withdraw(MapDraft draft, string name, string key)
    {
        Forget(draft, key);
        draft.Security = draft.Security with { Entities = draft.Security.Entities.Remove(name) };
    }

    private static void UpdateIdentity(MapDraft draft, Principal who, Capabilities rights)
    {
        Entity? known = draft.Security.Entities.GetValueOrDefault(who.Name);
        if (known is null || !known.Rights.Items.SequenceEqual(rights.Items))
        {
            draft.Security = draft.Security.With(
                new Entity(who.Name, rights, [who.Key]) { Created = known?.Created ?? draft.Epoch }
            );
        }
    }
}
