using Orleans.Replication.Benchmarks.Databases;

namespace Orleans.Replication.Docs.Tests.Moves;

public enum Server
{
    Redis,
    RedisWithReplica,
    RedisCluster,
    PostgreSql,
    MariaDb,
}

/// <summary>The servers of a store on loopback, and the code that the guides have for it.</summary>
/// <param name="hasOldKeys">For Redis, keys without a state name. For SQL, the hasher of Orleans 3.</param>
internal sealed class OtherStore(Server server, bool hasOldKeys = false) : IAsyncDisposable
{
    private const string RedisGuide = "docs/adopt/from-redis.md";
    private const string RedisOptions = "options => options.ConfigurationOptions = redis";
    private const string SqlSettings = "(options.Invariant, options.ConnectionString) = (\"Npgsql\", database)";
    private const string SqlOptions = $"options => {SqlSettings}";

    // Not a private folder, because the user "postgres" must be able to enter it.
    private readonly string _folder = Path.Combine(Path.GetTempPath(), $"orleans-replication-{Guid.NewGuid():N}");
    private readonly Stack<IAsyncDisposable> _running = [];

    public string ConnectionString { get; private set; } = "";

    public bool IsRedis => server < Server.PostgreSql;

    public bool HasStateNames => !IsRedis || !hasOldKeys;

    /// <summary>Orleans' ADO.NET provider fails for a key with braces. Its columns in MariaDB have three bytes for a character.</summary>
    public string RareCharacters => IsRedis ? "{b}😀" : server == Server.PostgreSql ? "😀" : "";

    public Setup MovingIn => WayIn(hasOldKeys);

    public Setup MovedIn => MovingIn.Without(".Move");

    public Setup MovingOut
    {
        get
        {
            var added = new Setup([.. Setup.Read("docs/adopt/other-stores.md", "MoveStatesTo").Lines
                .Where(line => line.StartsWith('.') && !line.Contains("Raft", StringComparison.Ordinal))]);
            added = IsRedis ? added : added.Replace(RedisOptions, SqlOptions).Replace("Redis", "AdoNet");
            return MovedIn.With(Adapt(added, hasOldKeys, "GrainStorage").Lines);
        }
    }

    /// <summary>The application on Orleans' own providers, with the options that the guide passes to the moves.</summary>
    public Setup WithoutRaft => new Setup([.. MovingIn.Lines.Where(line => line[0] is not ('{' or '}'))])
        .Without("Raft").Without("builder.Configuration[").Without("Discovery")
        .Replace($"MoveStatesFrom{Kind}", $"Add{Kind}GrainStorage")
        .Replace(".MoveRemindersFrom(old => old.", ".ConfigureServices(_ => silo.");

    private string Kind => IsRedis ? "Redis" : "AdoNet";

    public Setup WayIn(bool withOldKeys) =>
        Adapt(Setup.Read(IsRedis ? RedisGuide : "docs/adopt/from-sql.md", "--rehearse"), withOldKeys, "MoveStatesFrom");

    /// <summary>Starts empty servers. Skips the test if they are not installed.</summary>
    public async Task StartAsync()
    {
        var token = TestContext.Current.CancellationToken;
        var data = Path.Combine(Directory.CreateDirectory(_folder).FullName, "server");
        if (server == Server.PostgreSql)
        {
            Assert.SkipWhen(PostgresServer.Installed is null, "Needs PostgreSQL 15 or later: apt-get install postgresql");
            ConnectionString = Keep(await PostgresServer.StartAsync(PostgresServer.Installed, data, token)).ConnectionString
                + ";Timeout=60;Maximum Pool Size=4;Options=-c synchronous_commit=off";
        }
        else if (server == Server.MariaDb)
        {
            Assert.SkipUnless(File.Exists(MariaDbServer.Program), "Needs MariaDB: apt-get install mariadb-server-core");
            ConnectionString = await Keep(new MariaDbServer(data)).CreateTablesAsync(token);
        }
        else
        {
            ConnectionString = $"{await StartRedisAsync(data, token)},asyncTimeout=60000,connectTimeout=60000";
        }
    }

    /// <summary>Ends the servers, and deletes their data.</summary>
    public async ValueTask DisposeAsync()
    {
        while (_running.TryPop(out var running))
            await running.DisposeAsync();
        if (Directory.Exists(_folder))
            Directory.Delete(_folder, recursive: true);
    }

    private Setup Adapt(Setup setup, bool withOldKeys, string storageLines)
    {
        const string Nameless = "UseGetRedisKeyIgnoringGrainType";
        if (withOldKeys && IsRedis)
            setup = setup.Replace(RedisOptions, Setup.Read(RedisGuide, Nameless).Lines[^1].Split(", ", 2)[1][..^1], storageLines);
        else if (withOldKeys)
            setup = setup.Replace(SqlSettings, $"{{ {SqlSettings}; options.UseOrleans3CompatibleHasher(); }}", storageLines);
        return server == Server.MariaDb ? setup.Replace("Npgsql", "MySql.Data.MySqlConnector") : setup;
    }

    private async Task<string> StartRedisAsync(string data, CancellationToken token)
    {
        const string Program = "/usr/bin/redis-server";
        Assert.SkipUnless(File.Exists(Program), "Needs Redis: apt-get install redis-server");
        var isCluster = server == Server.RedisCluster;
        List<RedisServer> nodes = [];
        while (nodes.Count < (isCluster ? 3 : server == Server.RedisWithReplica ? 2 : 1))
        {
            var primary = isCluster ? null : nodes.FirstOrDefault();
            nodes.Insert(0, Keep(await RedisServer.StartAsync(Program, $"{data}{nodes.Count}", token, primary, isCluster)));
        }

        if (!isCluster)
            return string.Join(',', nodes.Select(node => node.ConnectionString));
        await RedisServer.FormClusterAsync(nodes, token);
        return nodes[0].ConnectionString;
    }

    private T Keep<T>(T running)
        where T : IAsyncDisposable
    {
        _running.Push(running);
        return running;
    }
}
