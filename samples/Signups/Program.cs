using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;
using Signups;

const int Addresses = 20;
const int Rivals = 3;

var server = new MailServer();
var builder = new InProcessTestClusterBuilder(3).AddRaftReplication().KeepGrainDirectory();
builder.ConfigureSilo((_, silo) => AccountGrain.Configure(silo.ConfigureServices(services => services.AddSingleton(server))));
await using var cluster = builder.Build();
await cluster.DeployAsync();

// Three accounts race for each address, while the mail server is down.
var attempts = await Task.WhenAll(Enumerable.Range(0, Addresses * Rivals).Select(
    number => cluster.Client.GetGrain<IAccountGrain>($"{number}").SignUp($"user-{number / Rivals}@example.org")));
var accepted = attempts.Count(isAccepted => isAccepted);
Console.WriteLine($"Of {attempts.Length} signups for {Addresses} addresses, {accepted} were accepted.");

var replicas = cluster.GetReplicas();
var killed = await replicas.KillLeaderAsync();
Console.WriteLine($"The leader {killed.Name} was killed, with {accepted} mails in the outboxes.");

server.Start();
await replicas.WaitForTriggersAsync();
var recipients = server.Recipients;
Console.WriteLine($"{recipients.Count} mails have reached {recipients.Distinct().Count()} addresses.");
return accepted == Addresses && recipients.Count == Addresses && recipients.Distinct().Count() == Addresses ? 0 : 1;
