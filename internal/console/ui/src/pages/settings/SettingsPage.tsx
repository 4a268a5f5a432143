import { useApi, useSeesCluster, useSession } from '../../api/hooks';
import { useReadOnly } from '../../components/Action';
import { Card, Facts } from '../../components/Card';
import { ContextSelect } from '../../components/ContextSelect';
import { Checkbox, Select } from '../../components/Form';
import { Page } from '../../components/Page';
import { PAGED, PagedList } from '../../components/PagedList';
import { StateBadge } from '../../components/Status';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';
import { usePaging } from '../../lib/location';
import { preferences } from '../../lib/preferences';
import { ClusterSettings } from './ClusterSettings';

const LOGINS = { none: 'None (loopback only)', cluster: 'Cluster users', file: 'Password file' } as const;

export function SettingsPage() {
  const session = useSession();
  const seesCluster = useSeesCluster();
  return (
    <Page
      title={t('Settings')}
      description="Cluster settings outrank each broker’s file. Preferences are stored in this browser."
    >
      {seesCluster && <ClusterSettings />}
      <div className="columns">
        <Preferences />
        <Card title="Console">
          <Facts
            items={[
              ['NameServers', session.nameServers.join(', ')],
              ['Login', t(LOGINS[session.login])],
              ['User', session.user],
              ['Read-only', t(session.readOnly ? 'Yes' : 'No')],
              ['Version', session.version],
              ['API', <a href="/api/v1/openapi.json">/api/v1/openapi.json</a>],
            ]}
          />
        </Card>
      </div>
      <AuditLog />
    </Page>
  );
}

function Preferences() {
  const { language, theme, readOnly } = preferences;
  const enforced = useSession().readOnly;
  const checked = useReadOnly();
  return (
    <Card title="Preferences">
      <div className="padded stack">
        <ContextSelect />
        <div className="fields">
          <Select label="Language" value={language.get()} onChange={(e) => language.set(e.target.value)}>
            <option value="en">English</option>
            <option value="zh">简体中文</option>
          </Select>
          <Select label="Theme" value={theme.get()} onChange={(e) => theme.set(e.target.value)}>
            <option value="system">{t('System')}</option>
            <option value="light">{t('Light')}</option>
            <option value="dark">{t('Dark')}</option>
          </Select>
        </div>
        <Checkbox checked={checked} disabled={enforced} onChange={(e) => readOnly.set(String(e.target.checked))}>
          {t('Disable all changes in this browser')}
        </Checkbox>
      </div>
    </Card>
  );
}

function AuditLog() {
  const query = useApi('/audit', usePaging(), PAGED);
  return (
    <>
      <PagedList
        title="Audit log"
        label="Audit log"
        query={query}
        empty="No changes since the console started"
        columns={[
          ['Time', (e) => format.time(e.at)],
          ['User', (e) => e.user],
          ['Address', (e) => e.address],
          ['Action', (e) => e.action],
          ['Resource', (e) => e.target && <code>{e.target}</code>, 'wide'],
          ['Old values', (e) => e.old && <code>{e.old}</code>, 'wide'],
          ['New values', (e) => e.new && <code>{e.new}</code>, 'wide'],
          [
            'Result',
            (e) => (
              <>
                <StateBadge state={e.error ? ['Failed', 'bad'] : ['Succeeded', 'good']} />
                <small>{e.error}</small>
              </>
            ),
            'wide',
          ],
        ]}
      />
      <small className="muted">
        {t(
          'This lists only the actions in this console since it started. The servers log every change, also those made by commands.',
        )}
      </small>
    </>
  );
}
