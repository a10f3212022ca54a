// A real provider of OpenID Connect for the tests: node provider.mjs REDIRECT_URI PEOPLE_FOLDER
// A person is a file in that folder, which holds a group's name. Any password is right.
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

const [redirectUri, people] = process.argv.slice(2);

// For a browser this is another site than the dashboard's 127.0.0.1, so the rules of SameSite apply.
const server = createServer().listen(0, '127.0.0.2');
await once(server, 'listening');
const issuer = `http://127.0.0.2:${server.address().port}`;
console.log(issuer);

const provider = new Provider(issuer, {
    clients: [{
        client_id: 'storage',
        client_secret: 'hush: +&%',
        redirect_uris: [redirectUri],
        grant_types: ['authorization_code', 'refresh_token'],
    }],
    claims: { profile: ['preferred_username'], groups: ['groups'] },
    pkce: { required: () => true },
    rotateRefreshToken: true,
    findAccount(_, name) {
        if (!readdirSync(people).includes(name)) return undefined;
        const groups = [readFileSync(`${people}/${name}`, 'utf8')];
        return { accountId: name, claims: () => ({ sub: name, preferred_username: name, groups }) };
    },
});
server.on('request', provider.callback());

// It ends with the test, however that ends.
process.stdin.on('end', () => process.exit()).resume();
