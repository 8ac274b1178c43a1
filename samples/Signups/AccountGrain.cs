using Orleans.Replication;

namespace Signups;

public interface IAccountGrain : IGrainWithStringKey
{
    /// <returns>False if another account has the address.</returns>
    Task<bool> SignUp(string email);

    Task SendMails();
}

/// <summary>An account with a unique address. Its welcome mail commits together with that address.</summary>
public sealed class AccountGrain([PersistentState("account")] IPersistentState<Account> account, MailServer server) : Grain, IAccountGrain
{
    public static readonly StateIndex<Account, string> ByEmail = new("email", grainType: "account", stateName: "account", one => one.Email)
    {
        Unique = true,
    };

    public static readonly StateTrigger<Account, IAccountGrain> SendOutbox = new(
        "mails", grainType: "account", stateName: "account", when: one => one.Outbox.Length > 0, call: one => one.SendMails());

    public static void Configure(ISiloBuilder silo) => silo
        .AddRaftReplication()
        .UseRaftGrainDirectoryAsDefault()
        .AddRaftGrainStorageAsDefault()
        .AddStateIndex(ByEmail)
        .AddStateTrigger(SendOutbox);

    public async Task<bool> SignUp(string email)
    {
        if (account.State.Email == email)
            return true;
        try
        {
            await SaveAsync(new() { Email = email, Outbox = [.. account.State.Outbox, new(Guid.NewGuid(), email)] });
            return true;
        }
        catch (DuplicateKeyException)
        {
            return false;
        }
    }

    public async Task SendMails()
    {
        foreach (var mail in account.State.Outbox)
            await server.SendAsync(mail);
        if (!account.RecordExists)
            return;
        await SaveAsync(account.State with { Outbox = [] });
    }

    private async Task SaveAsync(Account next)
    {
        var former = account.State;
        account.State = next;
        try
        {
            await account.WriteStateAsync();
        }
        catch (DuplicateKeyException)
        {
            // Nothing was written. With the taken address in memory, each later write would be refused too.
            account.State = former;
            throw;
        }
    }
}

[GenerateSerializer, Alias("Account")]
public sealed record Account
{
    [Id(0)]
    public string? Email { get; init; }

    [Id(1)]
    public Mail[] Outbox { get; init; } = [];
}

[GenerateSerializer, Alias("Mail")]
public sealed record Mail(Guid Id, string To);
