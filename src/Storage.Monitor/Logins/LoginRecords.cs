using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Logins;

/// <summary>
/// Reads and writes the monitors' records of logins:
/// <code>
/// login/settings   = LoginSettings, with the providers' secrets
/// login/person/KEY = LoginPerson, for each person who has capabilities
/// </code>
/// Such a person is also an identity in the map, so that services, jobs and schedules judge it like any other. Its
/// capabilities change in the same Raft entry as the mappings do.
/// </summary>
public static class LoginRecords
{
    /// <summary>The name of the record with the providers and mappings.</summary>
    public const string SettingsName = "login/settings";

    private const string People = "login/person/";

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
        draft.Private.Set(SettingsName, settings.Providers.Count > 0 ? settings.ToByteArray() : null);
        foreach (byte[] person in draft.Private.Records.Under(People))
        {
            UpdateIdentity(draft, settings, LoginPerson.Parser.ParseFrom(person));
        }
    }

    /// <summary>Stores a person with its identity, or removes both if it has no capabilities.</summary>
    internal static void Admit(MapDraft draft, LoginSettings settings, LoginPerson person)
    {
        draft.Private.Set(People + LoginRules.PrincipalOf(person).Key, person.ToByteArray());
        UpdateIdentity(draft, settings, person);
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

    private static void UpdateIdentity(MapDraft draft, LoginSettings settings, LoginPerson person)
    {
        Principal who = LoginRules.PrincipalOf(person);
        Entity? known = draft.Security.Entities.GetValueOrDefault(who.Name);
        if (settings.RightsOf(person) is not { } rights)
        {
            Forget(draft, who.Key);
            draft.Security = draft.Security with { Entities = draft.Security.Entities.Remove(who.Name) };
        }
        else if (known is null || !known.Rights.Items.SequenceEqual(rights.Items))
        {
            draft.Security = draft.Security.With(
                new Entity(who.Name, rights, [who.Key]) { Created = known?.Created ?? draft.Epoch }
            );
        }
    }
}
